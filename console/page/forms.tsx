/** The forms of the console: the login, a screen's filters, and the confirmation of an action. */
import type { JSX } from 'preact';
import { useContext, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Action, ActionReply, Filter, Route } from '../protocol.ts';
import { Diff, NoticeView } from './blocks.tsx';
import { Page } from './cells.tsx';
import { changeLogin } from './logins.ts';
import { NO_RESPONSE, post } from './requests.ts';

export function Failure({ error }: { readonly error: string | undefined }): JSX.Element {
  return (
    <div role="alert">{error !== undefined && <NoticeView tone="critical" title={sentence(error)} lines={[]} />}</div>
  );
}

export function sentence(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith('.') ? '' : '.');
}

export function Login({ hasDraft }: { readonly hasDraft: boolean }): JSX.Element {
  const [error, setError] = useState<string | undefined>(undefined);
  const submit = async (form: HTMLFormElement): Promise<void> => {
    setError(await changeLogin('login', Object.fromEntries(new FormData(form))));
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
        <Failure error={error} />
        <button type="submit" class="primary">
          Log in
        </button>
      </form>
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
    const values = ([...new FormData(form.current ?? undefined)] as [string, string][])
      .map(([field, value]) => [field, value === route[field] ? value : value.trim()] as const)
      .filter(([, value]) => value !== '');
    // The screen of one object keeps its subject.
    const { name, namespace } = route;
    const subject = name === undefined ? {} : { name, ...(namespace !== undefined && { namespace }) };
    go({ ...subject, ...Object.fromEntries(values), screen: route.screen });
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

/** The contents of a dialog. */
export interface Draft {
  readonly action: Action;
  /** The user's input. */
  readonly text: string;
  /** Whether `action.content` is a newer value than the one that the user began to edit. */
  readonly hasConflict?: boolean;
}

interface ConfirmationProps {
  /** The caller keeps the draft, so that it outlives the dialog when the login expires. */
  readonly draft: Draft;
  readonly onChange: (change: Partial<Draft>) => void;
  readonly onFailure: () => void;
  /** Called when the dialog has closed, with the reply if the action was done. */
  readonly onClose: (reply: ActionReply | undefined) => void;
}

export function Confirmation({ draft, onChange, onFailure, onClose }: ConfirmationProps): JSX.Element {
  const { action, text } = draft;
  const { name, label, args, question, consequence, typed, content } = action;
  const { refusal } = useContext(Page);
  const dialog = useRef<HTMLDialogElement>(null);
  const done = useRef<ActionReply | undefined>(undefined);
  const [{ isBusy, error }, setProgress] = useState<{ isBusy: boolean; error?: string }>({ isBusy: false });
  useEffect(() => dialog.current?.showModal(), []);
  const isReady = refusal === undefined && !isBusy && (typed === undefined ? text !== content : text === typed);
  const submit = async (): Promise<void> => {
    if (!isReady) return;
    setProgress({ isBusy: true });
    const body = content === undefined ? args : { ...args, value: text };
    const { status, reply } = await post<ActionReply>(`action/${name}`, body);
    // The route or the login has changed meanwhile.
    if (!dialog.current?.isConnected) return;
    if (reply.error !== undefined) {
      if ('retry' in reply && reply.retry !== undefined) onChange({ action: reply.retry, hasConflict: true });
      onFailure();
      const doubt = status === NO_RESPONSE ? ', so the action may or may not have happened' : '';
      return setProgress({ isBusy: false, error: reply.error + doubt });
    }
    done.current = reply;
    dialog.current?.close();
  };
  return (
    <dialog
      ref={dialog}
      class="card"
      aria-labelledby="question"
      onClose={() => onClose(done.current)}
      onCancel={(event) => isBusy && event.preventDefault()}
    >
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void submit();
        }}
      >
        <h2 id="question">{question}</h2>
        <p>{consequence}</p>
        {refusal !== undefined && <NoticeView tone="warning" title={refusal} lines={[]} />}
        {content !== undefined && <ValueEditor draft={draft} onChange={onChange} isBusy={isBusy} />}
        {typed !== undefined && (
          <label>
            <span>
              Type <code>{typed}</code> to confirm
            </span>
            <input
              value={text}
              onInput={({ currentTarget }) => onChange({ text: currentTarget.value })}
              autocomplete="off"
              autocapitalize="none"
              spellcheck={false}
            />
          </label>
        )}
        <Failure error={error} />
        <span class="buttons">
          <button type="button" disabled={isBusy} onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" class="primary" aria-disabled={!isReady}>
            {content === undefined ? label : 'Save'}
          </button>
        </span>
      </form>
    </dialog>
  );
}

function ValueEditor({
  draft,
  onChange,
  isBusy,
}: Pick<ConfirmationProps, 'draft' | 'onChange'> & { readonly isBusy: boolean }): JSX.Element {
  const { content = '' } = draft.action;
  return (
    <>
      {draft.hasConflict === true && (
        <label>
          Current value
          <textarea rows={4} value={content} readOnly />
        </label>
      )}
      <label>
        New value
        <textarea
          rows={8}
          value={draft.text}
          readOnly={isBusy}
          onInput={({ currentTarget }) => onChange({ text: currentTarget.value })}
          spellcheck={false}
        />
      </label>
      <Diff before={content} after={draft.text} />
    </>
  );
}
