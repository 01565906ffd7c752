/** Calls the console's API, and keeps the current screen up to date. */
import { useEffect, useState } from 'preact/hooks';
import type { Route, Screen, Session, ViewReply } from '../protocol.js';
import { hrefOf } from './routes.js';

const REFRESH_MS = 2_000;
/** Longer than the time limits of the member, so that its own explanation arrives first. */
const TIMEOUT_MS = 12_000;
export const NO_RESPONSE = 0;
/** The status of a screen that has hit a limit of the member. Loading it again would only repeat the work. */
const REJECTED = 422;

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
    // A proxy, or the member's checks of the Host and Origin headers, respond with plain text.
    const isJson = response.headers.get('content-type')?.startsWith('application/json') === true;
    const reply = isJson ? ((await response.json()) as Reply) : { error: (await response.text()).slice(0, 300) };
    return { status: response.status, reply };
  } catch {
    return { status: NO_RESPONSE, reply: { error: 'no response from the member' } };
  }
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

/** Loads the screen of `route`, and reloads it while the tab is visible. A page has one such request open at a time. */
export function useView(route: Route): readonly [ViewState, reload: () => void] {
  const [state, setState] = useState<ViewState>({});
  const [reloads, setReloads] = useState(0);
  useEffect(() => {
    const { screen, ...params } = route;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isCurrent = true;
    let isDue = false;
    const load = async (): Promise<void> => {
      isDue = false;
      const { status, reply } = await post<ViewReply>(`view/${encodeURIComponent(screen)}`, params);
      if (!isCurrent) return;
      setState((old) => nextState(old, route, status, reply));
      const refreshMs = (reply as ViewReply).screen?.refreshMs ?? REFRESH_MS;
      if (refreshMs > 0 && status !== 401 && status !== REJECTED) timer = setTimeout(onDue, refreshMs);
    };
    const loadIfVisible = (): void => void (isDue && !document.hidden && load());
    const onDue = (): void => {
      isDue = true;
      loadIfVisible();
    };
    document.addEventListener('visibilitychange', loadIfVisible);
    void load();
    return () => {
      isCurrent = false;
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', loadIfVisible);
    };
  }, [route, reloads]);
  return [state, () => setReloads((count) => count + 1)];
}

function nextState(old: ViewState, route: Route, status: number, reply: ViewReply): ViewState {
  const { session = old.session, screen } = reply;
  const aheadMs = reply.session === undefined ? (old.aheadMs ?? 0) : reply.session.now - Date.now();
  if (screen !== undefined) return { route, session, screen, aheadMs, loadedAt: Date.now() };
  const failure = { ...reply, status };
  if (status === 401) return { route, failure };
  const isOutage = status === NO_RESPONSE || status >= 500;
  const isSame = old.route !== undefined && hrefOf(old.route) === hrefOf(route);
  return { ...(isOutage && isSame && old), route, session, aheadMs, failure };
}
