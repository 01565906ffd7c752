/** Finds the holder to which a REST request refers. */
import { LeaseDefinition, LeaseTimeToLiveRequest } from '../../../proto/gen/etcd/lease.ts';
import { REST_ATTEMPT_PREFIX } from '../../../common/lock-names.ts';
import { byteStringFrom } from '../../lib/bytes.ts';
import { AS_MEMBER } from '../../member/member.ts';
import type { GrantEntry } from '../../state/model/grant-entry.ts';
import type { LockDeps } from './attempts.ts';
import type { Calls } from './calls.ts';
import { assertMayHold } from './lock-names.ts';

/** In stored data, a REST holder can have a UUID without the prefix. Its metadata identifies it: `AGENT at ADDRESS`. */
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;
const REST_METADATA = / at [\da-f.:]+$/;

/** Returns the first holder of the lock that `matches`. The member reads the lock, because a holder needs no read permission. */
export async function findHolder(
  calls: Calls,
  deps: LockDeps,
  name: Buffer,
  matches: (holder: GrantEntry) => boolean,
): Promise<GrantEntry | undefined> {
  // Only an in-process call passes the member's admission checks, and this one is open to every user.
  const admitted = calls.unary(
    LeaseDefinition,
    LeaseDefinition.methods.leaseTimeToLive,
    LeaseTimeToLiveRequest.create(),
  );
  const found = readHolder(calls, deps, name, matches);
  // The two reads share their round trips, but an error of the first takes precedence.
  found.catch(() => undefined);
  await admitted;
  return found;
}

/** Returns whether `POST /locks` has acquired the lock, and so has created its lease. */
export function isRestHolder({ attempt, metadata }: GrantEntry): boolean {
  return attempt.startsWith(REST_ATTEMPT_PREFIX) || (UUID.test(attempt) && REST_METADATA.test(metadata));
}

async function readHolder(
  calls: Calls,
  { auth, grants }: LockDeps,
  name: Buffer,
  matches: (holder: GrantEntry) => boolean,
): Promise<GrantEntry | undefined> {
  await assertMayHold(auth, auth.callerOf(calls.credentials), name);
  const { queues } = await grants.describe({ key: byteStringFrom(name), rangeEnd: '' }, 1, AS_MEMBER);
  return queues[0]?.granted.find((entry) => entry.barsUntilMs === 0 && matches(entry));
}
