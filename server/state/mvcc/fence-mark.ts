/**
 * The fence operation of transactions, which rejects stale fencing tokens. It keeps the highest token seen so far (the
 * mark) in decimal in an ordinary key, which can be read, watched and deleted like any other key.
 */
import type { FenceOp, PutCommand } from '../model/command.js';
import type { Store } from './store.js';
import { type Refusal, refuse } from '../model/refusal.js';

const MARK = /^[1-9]\d{0,15}$/;

export function validateFence(store: Store, { key, token }: FenceOp): Refusal | undefined {
  const mark = store.live(key)?.value;
  if (mark === undefined) return undefined;
  if (!MARK.test(mark)) return refuse('FENCED', 'the key of the fence holds something else than a token');
  return Number(mark) <= token ? undefined : refuse('FENCED', `token ${token} came after ${mark}`);
}

/** Returns the put that stores the fencing token at `key`, or undefined if the key already holds that token. */
export function raiseFence(store: Store, { key, token }: FenceOp): PutCommand | undefined {
  const value = String(token);
  if (store.live(key)?.value === value) return undefined;
  return { kind: 'put', key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
}
