/** Logs in and out. The tabs of a browser share the login cookie, so each change is announced to all of them. */
import type { ActionReply } from '../protocol.ts';
import { post, REFRESH_MS } from './requests.ts';

const CHANNEL = 'quorate-login';
/** A channel does not receive its own messages, so each listener has another one. */
const announcements = new BroadcastChannel(CHANNEL);
/** Only the member can delete the cookie. Until it has, this entry of `localStorage` locks all tabs, also new ones. */
const PENDING_LOGOUT = 'pending-logout';

/** Resolves with the error if the member has not confirmed the login. */
export async function logIn(credentials: object): Promise<string | undefined> {
  const { reply } = await post<ActionReply>('login', credentials);
  if (reply.error === undefined) announcements.postMessage('login');
  return reply.error;
}

/** Calls `listener` after a login in any tab, including this one. Returns a function that ends the calls. */
export function onLogin(listener: () => void): () => void {
  const channel = new BroadcastChannel(CHANNEL);
  channel.addEventListener('message', listener);
  return () => channel.close();
}

export function isLogoutPending(): boolean {
  return localStorage.getItem(PENDING_LOGOUT) !== null;
}

/** Announces a logout without waiting for the member. */
export function beginLogout(): void {
  const entry = { key: PENDING_LOGOUT, newValue: 'yes' };
  localStorage.setItem(entry.key, entry.newValue);
  // The browser sends this event only to the other tabs.
  dispatchEvent(new StorageEvent('storage', entry));
}

/** Calls `listener` when a logout begins in any tab, including this one. Returns a function that ends the calls. */
export function onLogout(listener: () => void): () => void {
  const check = ({ key, newValue }: StorageEvent): void => {
    if (key === PENDING_LOGOUT && newValue !== null) listener();
  };
  const end = new AbortController();
  addEventListener('storage', check, { signal: end.signal });
  // A page in the back/forward cache misses that event.
  addEventListener('pageshow', () => isLogoutPending() && listener(), { signal: end.signal });
  return () => end.abort();
}

/** Retries a pending logout until the member has confirmed it to any tab. */
export async function completeLogout(onError: (error: string) => void): Promise<void> {
  while (isLogoutPending()) {
    const { error } = (await post<ActionReply>('logout', {})).reply;
    if (error === undefined) return localStorage.removeItem(PENDING_LOGOUT);
    onError(error);
    await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
  }
}
