/**
 * Creates a handle of an expiring lock that another process has acquired. Only an extension gives the client a deadline that
 * is certainly before the cluster's, and protects the lock from the withdrawal of a request that has timed out.
 */
import { ownCopy } from '#common/own-copy.js';
import { CoordinationDefinition, type GrantEntry } from '@quorate/proto/quorate/v1/coordination.js';
import type { CallOptions } from '../../calls/caller.js';
import { timeLeft } from '../../calls/waiting.js';
import { checkObject } from '../../core/argument-types.js';
import { checkMs } from '../../core/numbers.js';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.js';
import { invalidArgument, isQuorateError, unsupportedByEtcd } from '../../core/quorate-error.js';
import { withRetries } from '../runtime/retry.js';
import { ExpiringGrant } from './expiring-grant.js';
import { checkOwner, durationOf } from './expiry-options.js';
import type { Grant } from './grant.js';
import { NO_VALUES } from './grant-values.js';
import { LockDuration, remainingMsOf, type Validity } from './lock-duration.js';
import type { LockDeps } from './own-locks.js';
import type { ExtendLockOptions } from './owned-locks.js';

/** The holder of an expiring lock, as a member reports it. */
interface Holder extends Pick<GrantEntry, 'attempt' | 'owner'> {
  readonly names: readonly Buffer[];
  readonly token: number;
  readonly change: number;
}

const ATTACH_OPTIONS: NamesOf<ExtendLockOptions> = { owner: true, duration: true, ...CALL_OPTIONS };

/** Implements `Mutex.attach`. One grant must hold all `names`. */
export async function attachGrant(
  deps: LockDeps,
  names: readonly Buffer[],
  options: ExtendLockOptions,
): Promise<Grant | null> {
  checkObject('mutex.attach takes options such as { owner, duration }', options);
  checkOptions('mutex.attach', options, ATTACH_OPTIONS);
  const { clock, ownedLocks } = deps;
  const { owner, signal, timeout = deps.timeoutMs } = options;
  checkOwner(owner);
  checkMs('timeout', timeout);
  const durationMs = durationOf(options.duration);
  const [name] = names;
  if (name === undefined) throw invalidArgument('a multiLock needs at least one name');
  const left = timeLeft(clock, { signal, timeout }, 1);
  for (;;) {
    const holders = await Promise.all(names.map((one) => readHolder(deps, one, left())));
    const [holder] = holders;
    if (holder?.owner !== owner || holders.some((other) => other?.token !== holder.token)) return null;
    const allNames = [...names, ...holder.names.filter((one) => !names.some((own) => own.equals(one)))];
    const requested = ownedLocks.follow(allNames, owner, durationMs);
    try {
      const token = await ownedLocks.sendExtension({ name, owner, durationMs }, requested, left());
      if (token === 0 || remainingMsOf(clock, requested.validity) === 0) return null;
      // With another token, the owner has acquired the lock again since the read.
      if (token === holder.token) return handleOf(deps, { ...holder, names: allNames }, requested.validity);
    } finally {
      requested.end();
    }
  }
}

/** A client keeps one handle per lock, because its session can subscribe to the loss of a lock only once. */
function handleOf(deps: LockDeps, { names, attempt, owner, token, change }: Holder, validity: Validity): Grant | null {
  const known = deps.ownedLocks.find(names[0] as Buffer, owner);
  if (known !== undefined && known.grant.token >= token) {
    // The client may have acquired the lock again, or begun to release it, since the extension.
    if (known.grant.token > token || known.grant.state !== 'held') return null;
    return known.grant;
  }
  const duration = new LockDuration(deps, validity);
  const held = { deps, names, attempt, owner, token, change, slots: [], values: NO_VALUES };
  const grant = new ExpiringGrant({ ...held, lockDelay: 0, tracer: undefined }, duration);
  deps.ownedLocks.add(owner, { names, grant, duration });
  return grant;
}

/** Returns the holder of `name`, if it holds an expiring lock. */
async function readHolder(deps: LockDeps, name: Buffer, options: CallOptions): Promise<Holder | undefined> {
  const { response } = await withRetries(deps, options, (own) =>
    deps.admin.rpc.read(CoordinationDefinition, 'describe', { name, limit: 1 }, own),
  ).catch((error: unknown) => {
    throw isQuorateError(error, 'UNIMPLEMENTED') ? unsupportedByEtcd('mutex.attach') : error;
  });
  const [queue] = response.queues;
  const entry = queue?.granted.find(({ isBar }) => !isBar);
  if (queue === undefined || entry?.remainingMs === undefined) return undefined;
  const { attempt, owner } = entry;
  const names = entry.names.map((one) => ownCopy(one));
  return { attempt, owner, names, token: Number(entry.token), change: Number(queue.change) };
}
