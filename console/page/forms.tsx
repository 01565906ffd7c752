/** The forms of the console: the login, the logout, and a screen's filters. */
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Filter, Route, Tone } from '../protocol.ts';
import { NoticeView } from './blocks.tsx';
import { completeLogout, logIn } from './logins.ts';

/** The parameters of a route that select a screen and its object. */
const SUBJECT_PARAMS = new Set(['name', 'namespace', 'view']);

/** Shows an error or a question of a form, and scrolls it into view. */
export function Alert({
  text,
  tone = 'critical',
}: {
  readonly text: string | undefined;
  readonly tone?: Tone;
}): JSX.Element {
  const alert = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    if (text !== undefined) alert.current?.scrollIntoView({ block: 'center' });
  }, [text]);
  return (
    <div ref={alert} role="alert">
      {text !== undefined && <NoticeView tone={tone} title={sentence(text)} lines={[]} />}
    </div>
  );
}

export function sentence(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith('.') ? '' : '.');
}

export function Login({ hasDraft }: { readonly hasDraft: boolean }): JSX.Element {
  const [error, setError] = useState<string | undefined>(undefined);
  const submit = async (form: HTMLFormElement): Promise<void> => {
    setError(await logIn(Object.fromEntries(new FormData(form))));
  };
  return (
    <main class="login">
      <form
        class="card"
        onSubmit={(event) => {
          event.preventDefault();
          void submit(event.currentTarget);
        }}
      >
        <h1>Log in to Quorate</h1>
        {hasDraft && <p>Your login has expired. Log in again to continue where you were.</p>}
        <label>
          User
          <input name="user" autocomplete="username" autocapitalize="none" required />
        </label>
        <label>
          Password
          <input name="password" type="password" autocomplete="current-password" required />
        </label>
        <Alert text={error} />
        <button type="submit" class="primary">
          Log in
        </button>
      </form>
    </main>
  );
}

/** Replaces the console until the member has confirmed a logout. */
export function Logout({ onDone }: { readonly onDone: () => void }): JSX.Element {
  const [error, setError] = useState<string | undefined>(undefined);
  useLayoutEffect(() => void completeLogout(setError).then(onDone), []);
  return (
    <main class="login">
      <div class="card">
        <h1>Logging out</h1>
        <Alert text={error && `the logout failed, so you are still logged in: ${error}`} />
        {error !== undefined && <p>Retrying. Keep this tab open, or delete the cookies of this site.</p>}
      </div>
    </main>
  );
}

/** Enter, or a new choice, applies the filters and returns to the first page. */
export function Filters({
  filters,
  route,
  go,
}: {
  readonly filters: readonly Filter[];
  readonly route: Route;
  readonly go: (to: Route) => void;
}): JSX.Element {
  const form = useRef<HTMLFormElement>(null);
  const apply = (event: Event): void => {
    event.preventDefault();
    // Spaces around typed text are dropped. Text from the route is exact, because a link may name a key with such spaces.
    const values = ([...new FormData(form.current ?? undefined)] as [string, string][]).map(
      ([field, value]) => [field, value === route[field] ? value : value.trim()] as const,
    );
    const subject = Object.entries(route).filter(([param]) => SUBJECT_PARAMS.has(param));
    // An empty field removes its parameter, also from the subject.
    const params = [...new Map([...subject, ...values])].filter(([, value]) => value !== '');
    go({ ...Object.fromEntries(params), screen: route.screen });
  };
  // The fields follow the route, but a refresh of the screen must not overwrite what the user is typing.
  useLayoutEffect(() => {
    for (const { name } of filters) {
      const field = form.current?.elements.namedItem(name);
      if (field) (field as HTMLInputElement).value = route[name] ?? '';
    }
  }, [route]);
  return (
    <search>
      <form ref={form} onSubmit={apply}>
        {filters.map(({ name, label, placeholder, options }) => (
          <label key={name}>
            {label}
            {options === undefined ? (
              <input
                name={name}
                placeholder={placeholder}
                autocomplete="off"
                autocapitalize="none"
                spellcheck={false}
              />
            ) : (
              <select name={name} onChange={apply}>
                {options.map(([value, text]) => (
                  <option key={value} value={value}>
                    {text}
                  </option>
                ))}
              </select>
            )}
          </label>
        ))}
        <button type="submit">Search</button>
      </form>
    </search>
  );
}
