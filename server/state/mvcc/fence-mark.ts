/**
 * The fence operation of transactions, which rejects stale fencing tokens. It keeps the highest token seen so far (the
 * mark) in decimal in an ordinary key, which can be read, watched and deleted like any other key.
 */
import type { ByteString } from '../../lib/bytes.js';
import type { FenceOp, PutCommand } from '../model/command.js';
import type { Store } from './store.js';
import { type Refusal, refuse } from '../model/refusal.js';

const MARK = /^[1-9]\d{0,15}$/;

export function validateFence(store: Store, { key, token }: FenceOp): Refusal | undefined {
  const mark = markAt(store, key);
  if (mark === undefined) return undefined;
  if (!MARK.test(mark)) return refuse('FENCED', 'the key of the fence holds something else than a token');
  return Number(mark) <= token ? undefined : refuse('FENCED', `token ${token} came after ${mark}`);
}

/**
 * Returns the put that stores the fencing token `token` as the value of `key`, or undefined if the key already holds
 * it.
 */
export function raiseFence(store: Store, { key, token }: FenceOp): PutCommand | undefined {
  if (markAt(store, key) === String(token)) return undefined;
  const value = String(token);
  return { kind: 'put', key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
}

function markAt(store: Store, key: ByteString): ByteString | undefined {
  return store.live(key)?.value;
}
