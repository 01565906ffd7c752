/** The release operation, with which a lock's holder writes and passes the lock on in one log entry. */
import { checkAttemptId, checkGrantName } from '../grant/check-acquire.ts';
import type { PlainOp, ReleaseOp } from '../model/command.ts';
import { lockKeysOf } from '../model/key-range.ts';
import { refuse } from '../model/refusal.ts';
import { checkKey, type OpKind } from './op-kind.ts';

export const RELEASE: OpKind<ReleaseOp> = {
  level: 6,
  needsSpace: false,
  putsKey: false,
  // state/auth/authorize.ts also requires write permission for the holder's other locks.
  range: ({ key }) => lockKeysOf(key),
  rights: () => 'write',
  check: ({ key, attempt }) => checkKey(key, 'release') ?? checkGrantName(key) ?? checkAttemptId(attempt),
  validate({ key, attempt }, { store }) {
    const entry = store.grants.find(attempt);
    const isHolder = entry !== undefined && entry.token > 0 && entry.names.includes(key);
    return isHolder ? undefined : refuse('FENCED', `attempt ${attempt} does not hold the lock to release`);
  },
  // The state machine releases all locks of a transaction together, after its last operation.
  execute: (_, writer) => ({ kind: 'put', revision: writer.headerRevision, prevKv: undefined }),
};

/** Returns the IDs of the acquire requests that `ops` release. */
export function releasedBy(ops: readonly PlainOp[]): readonly string[] {
  return ops.filter((op) => op.kind === 'release').map(({ attempt }) => attempt);
}
