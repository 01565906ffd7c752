/**
 * Creates a handle of an expiring lock that another process has acquired. Only an extension gives the client a deadline that
 * is certainly before the cluster's, and protects the lock from the withdrawal of a request that has timed out.
 */
import { ownCopy } from '../../../../common/own-copy.ts';
import { CoordinationDefinition, type GrantEntry } from '../../../../proto/gen/quorate/v1/coordination.ts';
import type { CallOptions } from '../../../calls/caller.ts';
import { timeLeft } from '../../../calls/waiting.ts';
import { checkObject } from '../../../core/argument-types.ts';
import { checkMs } from '../../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../../core/option-names.ts';
import { invalidArgument, isQuorateError, QuorateError, unsupportedByEtcd } from '../../../core/quorate-error.ts';
import { isUnavailableOrBusy, withRetries } from '../../runtime/retry.ts';
import { ExpiringGrant } from './expiring-grant.ts';
import { checkOwner, durationOf } from './expiry-options.ts';
import type { Grant } from '../grant.ts';
import { NO_VALUES } from '../grant-values.ts';
import { LockDuration, remainingMsOf, type Validity } from './lock-duration.ts';
import type { LockDeps } from '../self-waits.ts';
import type { ExtendLockOptions } from './expiring-locks.ts';

/** The holder of an expiring lock, as a member reports it. */
interface Holder extends Pick<GrantEntry, 'attempt' | 'owner'> {
  readonly names: readonly Buffer[];
  readonly token: number;
  readonly change: number;
}

const ATTACH_OPTIONS: NamesOf<ExtendLockOptions> = { owner: true, duration: true, ...CALL_OPTIONS };
/** A call fails after this many extensions whose result was outdated when it arrived. */
const OUTDATED_MAX = 3;

/** Implements `Mutex.attach`. One grant must hold all `names`. */
export async function attachGrant(
  deps: LockDeps,
  names: readonly Buffer[],
  options: ExtendLockOptions,
): Promise<Grant | null> {
  checkObject('mutex.attach takes options such as { owner, duration }', options);
  checkOptions('mutex.attach', options, ATTACH_OPTIONS);
  const { owner, signal, timeout = deps.timeoutMs } = options;
  checkOwner(owner);
  checkMs('timeout', timeout);
  const durationMs = durationOf(options.duration);
  if (names.length === 0) throw invalidArgument('a multiLock needs at least one name');
  const left = timeLeft(deps.clock, { signal, timeout }, 1);
  for (let count = 0; count < OUTDATED_MAX; count += 1) {
    const grant = await withRetries(deps, { ...left(), retryIf: isUnavailableOrBusy }, (own) =>
      tryAttach(deps, { names, owner, durationMs }, own),
    );
    if (grant !== 'outdated') return grant;
  }
  const detail = `the lock had ended ${OUTDATED_MAX} times when its extension by ${durationMs} ms arrived`;
  throw new QuorateError('GRANT_LOST', { detail, outcome: 'unknown' });
}

/** The result is outdated if the duration has passed, or if the owner has acquired the lock again since the read. */
async function tryAttach(
  deps: LockDeps,
  {
    names,
    owner,
    durationMs,
  }: { readonly names: readonly Buffer[]; readonly owner: string; readonly durationMs: number },
  options: CallOptions,
): Promise<Grant | null | 'outdated'> {
  const { clock, expiringLocks } = deps;
  const left = timeLeft(clock, options, 1);
  const holders = await Promise.all(names.map((name) => readHolder(deps, name, options)));
  const [holder] = holders;
  if (holder?.owner !== owner || holders.some((other) => other?.token !== holder.token)) return null;
  const allNames = [...names, ...holder.names.filter((name) => !names.some((own) => own.equals(name)))];
  const requested = expiringLocks.follow(allNames, owner, durationMs);
  try {
    const token = await expiringLocks.sendExtension({ name: names[0] as Buffer, owner, durationMs }, requested, left());
    if (token === 0) return null;
    if (token !== holder.token || remainingMsOf(clock, requested.validity) === 0) return 'outdated';
    return handleOf(deps, { ...holder, names: allNames }, requested.validity);
  } finally {
    requested.end();
  }
}

/** A client keeps one handle per lock, because its session can subscribe to the loss of a lock only once. */
function handleOf(deps: LockDeps, { names, attempt, owner, token, change }: Holder, validity: Validity): Grant | null {
  const known = deps.expiringLocks.find(names[0] as Buffer, owner);
  if (known !== undefined && known.grant.token >= token) {
    // The client may have acquired the lock again, or begun to release it, since the extension.
    if (known.grant.token > token || known.grant.state !== 'held') return null;
    return known.grant;
  }
  const duration = new LockDuration(deps, validity);
  const held = { deps, names, attempt, owner, token, change, slots: [], values: NO_VALUES };
  const grant = new ExpiringGrant({ ...held, lockDelay: 0, tracer: undefined }, duration);
  deps.expiringLocks.add(owner, { names, grant, duration });
  return grant;
}

/** Returns the holder of `name`, if it holds an expiring lock. */
async function readHolder(deps: LockDeps, name: Buffer, options: CallOptions): Promise<Holder | undefined> {
  const { response } = await deps.admin.rpc
    .read(CoordinationDefinition, 'describe', { name, limit: 1 }, options)
    .catch((error: unknown) => {
      throw isQuorateError(error, 'UNIMPLEMENTED') ? unsupportedByEtcd('mutex.attach') : error;
    });
  const [queue] = response.queues;
  const entry = queue?.granted.find(({ isBar }) => !isBar);
  if (queue === undefined || entry?.remainingMs === undefined) return undefined;
  const { attempt, owner } = entry;
  const names = entry.names.map((one) => ownCopy(one));
  return { attempt, owner, names, token: Number(entry.token), change: Number(queue.change) };
}
