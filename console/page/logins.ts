/** Logs in and out. The tabs of a browser share the login cookie, so each change is announced to all of them. */
import type { ActionReply } from '../protocol.ts';
import { post } from './requests.ts';

export type LoginChange = 'login' | 'logout';

const CHANNEL = 'quorate-login';
/** A channel does not receive its own messages, so each listener has another one. */
const announcements = new BroadcastChannel(CHANNEL);

/** Resolves with the error if the member has not confirmed the change. */
export async function changeLogin(change: LoginChange, credentials: object = {}): Promise<string | undefined> {
  const { reply } = await post<ActionReply>(change, credentials);
  if (reply.error === undefined) announcements.postMessage(change);
  return reply.error;
}

/** Calls `listener` after a login or logout in any tab, including this one. Returns a function that ends the calls. */
export function onLoginChange(listener: (change: LoginChange) => void): () => void {
  const channel = new BroadcastChannel(CHANNEL);
  channel.addEventListener('message', ({ data }) => listener(data as LoginChange));
  return () => channel.close();
}
