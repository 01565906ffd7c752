/**
 * The fence operation of transactions, which rejects stale fencing tokens. It keeps the highest token seen so far (the
 * mark) in decimal in an ordinary key, which can be read, watched and deleted like any other key.
 */
import type { FenceOp } from '../model/command.ts';
import { singleKeyRange } from '../model/key-range.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type { Store } from '../mvcc/store.ts';
import { checkKey, type OpKind } from './op-kind.ts';

const MARK = /^[1-9]\d{0,15}$/;

export const FENCE: OpKind<FenceOp> = {
  level: 0,
  needsSpace: false,
  putsKey: true,
  range: ({ key }) => singleKeyRange(key),
  // state/auth/entry-rules.ts also requires read permission.
  rights: () => 'write',
  check: ({ key, token }) =>
    checkKey(key, 'fence') ??
    (Number.isSafeInteger(token) && token > 0 ? undefined : refuse('INVALID_GRANT', `a fence of token ${token}`)),
  validate: (op, { store }) => validateFence(store, op),
  measure: ({ key, token }, size) => size.addWrite(key.length + String(token).length),
  execute({ key, token }, writer) {
    const value = String(token);
    if (writer.live(key)?.value !== value) writer.set(key, value, 0n);
    return { kind: 'put', revision: writer.headerRevision, prevKv: undefined };
  },
};

function validateFence(store: Store, { key, token }: FenceOp): Refusal | undefined {
  const mark = store.live(key)?.value;
  if (mark === undefined) return undefined;
  if (!MARK.test(mark)) return refuse('FENCED', 'the key of the fence holds something else than a token');
  return Number(mark) <= token ? undefined : refuse('FENCED', `token ${token} came after ${mark}`);
}
