/** The console's page: the navigation, the state of the connection, and the current screen. */
import { type JSX, render } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Action, ActionReply, Filter, Route, Session } from '../protocol.ts';
import { BlockView, NoticeView } from './blocks.tsx';
import { Buttons, Icon, Page, spanText, TextView, timeText, useNow } from './cells.tsx';
import { Confirmation, type Draft } from './dialog.tsx';
import { Filters, Login, Logout, sentence } from './forms.tsx';
import { beginLogout, isLogoutPending, onLogin, onLogout } from './logins.ts';
import { LOGIN_NEEDED, useView, type ViewState } from './requests.ts';
import { forgetRoute, hrefOf, installScrolling, installShortcuts, SECTIONS, useRoute } from './routes.ts';

const THEMES = ['system', 'light', 'dark'] as const;
/** How long the result of an action is shown. */
const RESULT_MS = 10_000;
const ADVICE_LINK = { text: 'See what to do on the Overview', to: { screen: 'overview' } };
/** For a request that the member's origin check has refused. The page and the API have the same origin in the browser. */
const PROXY_ADVICE =
  'A reverse proxy has probably replaced the Host header. Make it pass the header on, in nginx with ' +
  '`proxy_set_header Host $http_host;` and `proxy_set_header X-Forwarded-For $remote_addr;`, or start the members with that flag.';

/** A logout removes `App` with all its state at once, because the member may be slow or down. */
function Root(): JSX.Element {
  const route = useRoute();
  const [isLoggingOut, setLoggingOut] = useState(isLogoutPending);
  useLayoutEffect(
    () =>
      onLogout(() => {
        forgetRoute();
        setLoggingOut(true);
      }),
    [],
  );
  return isLoggingOut ? <Logout onDone={() => setLoggingOut(false)} /> : <App route={route} />;
}

/**
 * Shows the login form or the console. All state below `Console` belongs to one login, and ends with it. Only a draft
 * outlives an expired login, for the same user on the same screen.
 */
function App({ route }: { readonly route: Route }): JSX.Element {
  const { state, reload, reset } = useView(route);
  const { session } = state;
  const [kept, setKept] = useState<{ readonly draft: Draft; readonly place: string } | undefined>(undefined);
  const place = JSON.stringify([session?.user, hrefOf(route)]);
  const draft = kept?.place === place ? kept.draft : undefined;
  useLayoutEffect(() => {
    if (session !== undefined && draft === undefined) setKept(undefined);
  }, [session, draft]);
  useLayoutEffect(() => onLogin(reset), []);
  if (state.failure?.status === LOGIN_NEEDED) return <Login hasDraft={kept !== undefined} />;
  const setDraft = (next: Draft | undefined): void => setKept(next && { draft: next, place });
  return <Console key={session?.login} route={route} state={state} reload={reload} draft={draft} setDraft={setDraft} />;
}

interface ScreenProps {
  readonly route: Route;
  readonly state: ViewState;
  readonly reload: () => void;
}

interface ConsoleProps extends ScreenProps {
  readonly draft: Draft | undefined;
  readonly setDraft: (draft: Draft | undefined) => void;
}

function Console({ route, state, reload, draft, setDraft }: ConsoleProps): JSX.Element {
  const [result, setResult] = useState<{ readonly text: string; readonly href: string } | undefined>(undefined);
  useLayoutEffect(() => setResult((old) => (old?.href === hrefOf(route) ? old : undefined)), [route]);
  const { session, failure, aheadMs = 0 } = state;
  const noLeader = session?.hasLeader === false ? 'Actions need a leader.' : undefined;
  const refusal = failure === undefined ? noLeader : 'The data on this screen is out of date.';
  const ask = (action: Action): void => {
    setResult(undefined);
    setDraft({ action, text: action.content ?? '' });
  };
  const go = (to: Route): void => {
    if (hrefOf(to) === hrefOf(route)) reload();
    else location.hash = hrefOf(to);
  };
  const onClose = (reply: ActionReply | undefined): void => {
    setDraft(undefined);
    if (reply === undefined) return;
    setResult({ text: reply.done ?? '', href: hrefOf(reply.to ?? route) });
    go(reply.to ?? route);
  };
  return (
    <Page.Provider value={{ aheadMs, refusal, ask }}>
      <Sidebar route={route} session={session} />
      <main>
        <div role="status" class="banners">
          {result?.href === hrefOf(route) && <Result text={result.text} onEnd={() => setResult(undefined)} />}
          {(failure ?? state).session?.hasLeader === false && (
            <NoticeView
              tone="warning"
              title={`${session?.member} has no leader.`}
              lines={[
                "This page shows the member's own data, which may be stale. Actions are off.",
                ...(route.screen === 'overview' ? [] : [ADVICE_LINK]),
              ]}
            />
          )}
          {failure !== undefined && state.screen !== undefined && <Stale {...state} />}
        </div>
        <Content
          key={route.screen}
          route={route}
          state={state.route?.screen === route.screen ? state : {}}
          reload={reload}
          go={go}
        />
      </main>
      {draft !== undefined && (
        <Confirmation
          draft={draft}
          onChange={(change) => setDraft({ ...draft, ...change })}
          onFailure={reload}
          onClose={onClose}
        />
      )}
    </Page.Provider>
  );
}

/** The result of an action soon becomes outdated, so it stays only while the tab is hidden or the pointer is on it. */
function Result({ text, onEnd }: { readonly text: string; readonly onEnd: () => void }): JSX.Element {
  const banner = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const timer = setInterval(() => {
      if (!document.hidden && !banner.current?.matches(':hover')) onEnd();
    }, RESULT_MS);
    return () => clearInterval(timer);
  }, []);
  return (
    <div ref={banner} class="card notice good result">
      <Icon tone="good" />
      <p class="title">{text}</p>
      <button type="button" onClick={onEnd}>
        Dismiss
      </button>
    </div>
  );
}

function Stale({ loadedAt = 0, failure }: ViewState): JSX.Element {
  const age = spanText(useNow() - loadedAt);
  return (
    <div>
      <NoticeView tone="critical" title={`The data is from ${timeText(loadedAt)}: ${failure?.error}.`} lines={[]} />
      {/* A screen reader announces the banner once, and not every second. */}
      <p class="muted" aria-hidden="true">
        Retrying. No new data for {age}.
      </p>
    </div>
  );
}

function Content({ route, state, reload, go }: ScreenProps & { readonly go: (to: Route) => void }): JSX.Element {
  const { screen, failure, session } = state;
  const heading = useRef<HTMLHeadingElement>(null);
  // The filters stay after a failed search, so that the user can correct it.
  const filters = useRef<readonly Filter[] | undefined>(undefined);
  if (screen !== undefined) filters.current = screen.filters;
  const title = screen?.title ?? sectionOf(route)?.label ?? 'Not found';
  useLayoutEffect(() => {
    document.title = `${title} - Quorate`;
    return () => void (document.title = 'Quorate');
  }, [title]);
  useEffect(() => {
    // After a link has replaced the screen that contained it, the focus continues at the new heading.
    if (document.activeElement === document.body) heading.current?.focus({ preventScroll: true });
  }, [title, state.route]);
  const counts = new Map<string, number>();
  const keyOf = (kind: string): string => `${kind} ${counts.set(kind, (counts.get(kind) ?? 0) + 1).get(kind)}`;
  return (
    <div
      class={failure !== undefined && screen !== undefined ? 'screen stale' : 'screen'}
      aria-busy={state.route !== route}
    >
      <header>
        <div>
          {screen?.parents?.length ? (
            <nav class="parents" aria-label="Breadcrumb">
              {screen.parents.map((parent, place) => (
                <TextView key={place} {...parent} />
              ))}
            </nav>
          ) : null}
          <h1 ref={heading} tabIndex={-1}>
            {title}
          </h1>
        </div>
        <Buttons actions={screen?.actions ?? []} />
      </header>
      {filters.current !== undefined && <Filters filters={filters.current} route={route} go={go} />}
      {screen?.blocks.map((block) => (
        <BlockView key={keyOf(block.kind === 'finding' ? block.id : block.kind)} block={block} />
      ))}
      {screen === undefined && failure === undefined && <div class="card skeleton" />}
      {screen === undefined && failure !== undefined && (
        <>
          <NoticeView
            tone={failure.status === 403 || failure.status === 404 ? 'warning' : 'critical'}
            title={sentence(failure.error ?? '')}
            lines={[
              ...(failure.suggestions?.length ? ['You may read these prefixes:', ...failure.suggestions] : []),
              ...(failure.status === 403 && failure.session === undefined ? [PROXY_ADVICE] : []),
              ...(failure.session ? [`Reported by ${session?.member}.`] : []),
            ]}
          />
          <p>
            <button type="button" onClick={reload}>
              Try again
            </button>
          </p>
        </>
      )}
    </div>
  );
}

function sectionOf({ screen }: Route): (typeof SECTIONS)[number] | undefined {
  return SECTIONS.find((section) => section.screen === screen || ('detail' in section && section.detail === screen));
}

function countText(count: number | undefined): string {
  return count ? count.toLocaleString('en', { notation: 'compact' }) : '';
}

function Sidebar({ route, session }: { readonly route: Route; readonly session: Session | undefined }): JSX.Element {
  const [theme, setTheme] = useState(() => THEMES.find((name) => name === localStorage.getItem('theme')) ?? 'system');
  useEffect(() => {
    document.documentElement.style.colorScheme = theme === 'system' ? '' : theme;
    localStorage.setItem('theme', theme);
  }, [theme]);
  const { namespace } = route;
  return (
    <header class="sidebar">
      <p class="brand">
        <img src="icon.svg" alt="" width="20" height="20" />
        <strong>Quorate</strong>
        <span class="cluster" title={session?.cluster}>
          {session?.cluster}
        </span>
        <span class="muted">{session && `via ${session.member}`}</span>
      </p>
      <nav aria-label="Screens">
        {SECTIONS.map((section) => (
          <a
            key={section.screen}
            href={hrefOf({ screen: section.screen, ...(namespace !== undefined && { namespace }) })}
            aria-current={section === sectionOf(route) ? 'page' : undefined}
            title={`Shortcut: g ${section.key}`}
          >
            {section.label} <span class="count">{countText(session?.counts[section.screen])}</span>
          </a>
        ))}
      </nav>
      {session?.readOnlyReason !== undefined && <p class="muted read-only">Read-only. {session.readOnlyReason}</p>}
      <p class="buttons">
        <button type="button" onClick={() => setTheme(THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length] ?? 'system')}>
          Theme: {theme}
        </button>
        {session?.user !== undefined && (
          <button type="button" onClick={beginLogout}>
            Log out {session.user}
          </button>
        )}
      </p>
    </header>
  );
}

installShortcuts();
installScrolling();
document.body.replaceChildren();
render(<Root />, document.body);
