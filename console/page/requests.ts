/** Calls the console's API, and keeps the current screen up to date. */
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Route, Screen, Session, ViewReply } from '../protocol.ts';
import { hrefOf, setViewer } from './routes.ts';

export const REFRESH_MS = 2_000;
/** How often a screen with a longer refresh interval checks the login and the leader. */
const SESSION_CHECK_MS = 5_000;
/** Longer than the time limits of the member, so that its own explanation arrives first. */
const TIMEOUT_MS = 12_000;
export const NO_RESPONSE = 0;
export const LOGIN_NEEDED = 401;
/** A screen that has hit a limit of the member is expensive, and will probably hit the limit again. */
const REJECTED = { status: 422, refreshMs: 60_000 } as const;

export async function post<Reply>(
  path: string,
  body: object,
): Promise<{ readonly status: number; readonly reply: Reply | { error: string } }> {
  try {
    const response = await fetch(`api/${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'quorate-console': '1' },
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    // The member's checks of the Host and Origin headers respond with plain text.
    const isJson = response.headers.get('content-type')?.startsWith('application/json') === true;
    const reply = isJson ? ((await response.json()) as Reply) : { error: await errorText(response) };
    return { status: response.status, reply };
  } catch {
    return { status: NO_RESPONSE, reply: { error: 'no response from the member' } };
  }
}

/** The error page of a proxy is HTML, and only its status is of use. */
async function errorText(response: Response): Promise<string> {
  const isPlain = response.headers.get('content-type')?.startsWith('text/plain') === true;
  return isPlain ? (await response.text()).slice(0, 300) : `a proxy responded with HTTP status ${response.status}`;
}

export interface ViewState {
  /** The route that the last response belongs to. */
  readonly route?: Route;
  readonly session?: Session | undefined;
  /** The last screen that loaded for `route`. It stays while the member is unavailable. */
  readonly screen?: Screen | undefined;
  /** When `screen` arrived, on this machine's clock. */
  readonly loadedAt?: number;
  /** How far the member's clock is ahead of this machine's. */
  readonly aheadMs?: number;
  readonly failure?: (ViewReply & { readonly status: number }) | undefined;
}

export interface LiveView {
  readonly state: ViewState;
  /** Loads the screen now, also in a hidden tab, and ignores the response to any earlier request. */
  readonly reload: () => void;
  /** Clears the state, and reloads. */
  readonly reset: () => void;
}

/** Loads the screen of `route`, and reloads it while the tab is visible. A page has one such request open at a time. */
export function useView(route: Route): LiveView {
  const [state, setState] = useState<ViewState>({});
  const [reloads, setReloads] = useState(0);
  // Unlike an ordinary effect, a layout effect is cleaned up before a response for the previous login can arrive.
  useLayoutEffect(() => {
    const { screen, ...params } = route;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isCurrent = true;
    let due: (() => Promise<void>) | undefined;
    const runIfVisible = (): void => {
      if (document.hidden) return;
      void due?.();
      due = undefined;
    };
    const schedule = (step: () => Promise<void>, delayMs: number): void => {
      timer = setTimeout(() => {
        due = step;
        runIfVisible();
      }, delayMs);
    };
    const load = async (): Promise<void> => {
      const response = await post<ViewReply>(`view/${encodeURIComponent(screen)}`, params);
      if (!isCurrent) return;
      const { status } = response;
      const reply: ViewReply = response.reply;
      const namesViewer = reply.session !== undefined || status === LOGIN_NEEDED;
      const hasMoved = namesViewer && setViewer(reply.session?.user);
      setState((old) => (hasMoved && status !== LOGIN_NEEDED ? {} : nextState(old, route, status, reply)));
      if (status === LOGIN_NEEDED) return;
      const { refreshMs = 0 } = status === REJECTED.status ? REJECTED : (reply.screen ?? {});
      loadAt(Date.now() + Math.max(refreshMs, REFRESH_MS), reply.session);
    };
    /** Loads the screen at `dueAt`, or earlier if the member no longer confirms the session that the page shows. */
    const loadAt = (dueAt: number, shown: Session | undefined): void => {
      const check = async (): Promise<void> => {
        const { session }: ViewReply = (await post<ViewReply>('view', {})).reply;
        if (!isCurrent) return;
        if (session?.login === shown?.login && session?.hasLeader === shown?.hasLeader) loadAt(dueAt, shown);
        else await load();
      };
      const leftMs = dueAt - Date.now();
      schedule(leftMs > SESSION_CHECK_MS ? check : load, Math.min(leftMs, SESSION_CHECK_MS));
    };
    document.addEventListener('visibilitychange', runIfVisible);
    void load();
    return () => {
      isCurrent = false;
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', runIfVisible);
    };
  }, [route, reloads]);
  const reload = (): void => setReloads((count) => count + 1);
  const reset = (): void => {
    setState({});
    reload();
  };
  return { state, reload, reset };
}

function nextState(old: ViewState, route: Route, status: number, reply: ViewReply): ViewState {
  const { session = old.session, screen } = reply;
  const aheadMs = reply.session === undefined ? (old.aheadMs ?? 0) : reply.session.now - Date.now();
  if (screen !== undefined) return { route, session, screen, aheadMs, loadedAt: Date.now() };
  const failure = { ...reply, status };
  if (status === LOGIN_NEEDED) return { route, failure };
  // The login form stays during an outage.
  if (old.failure?.status === LOGIN_NEEDED && session === undefined) return old;
  const isOutage = status === NO_RESPONSE || status >= 500;
  const isSame =
    old.route !== undefined && hrefOf(old.route) === hrefOf(route) && old.session?.login === session?.login;
  return { ...(isOutage && isSame && old), route, session, aheadMs, failure };
}
