/** Sends a transaction: chooses the leases of its expiring keys, and reports operations that the server lacks. */
import type { LoggerDeps } from '../lib/logger.ts';
import type { Caller, CallOptions } from '../calls/caller.ts';
import type { BuildWrite, ExpiringWrites } from '../calls/expiring-writes.ts';
import type { FailureSource } from '../calls/timeout-errors.ts';
import { timeLeft } from '../calls/waiting.ts';
import type { LeaseId } from '../core/ids.ts';
import { isQuorateError, QuorateError, unsupportedByEtcd } from '../core/quorate-error.ts';
import type { Condition, Guard, TxnOp } from '../wire/txn-wire.ts';
import { planBranch, type Planned, type ReadRange } from './planned-ops.ts';
import type { Requests } from './requests.ts';
import type { EncodeTxn, Releasable, TxnReleases, TxnResponse } from './txn-releases.ts';

export interface TxnDeps extends LoggerDeps, FailureSource {
  readonly caller: Caller;
  readonly timeoutMs: number;
  readonly requests: Requests;
  readonly expiring: ExpiringWrites;
  readonly releases: TxnReleases;
  /** True for Quorate, and false for etcd. */
  readonly isExactlyOnce: () => boolean;
}

interface SentOp {
  readonly wire: TxnOp;
  readonly ttl?: number | undefined;
  readonly releases?: Releasable | undefined;
  readonly waitMs?: number;
  readonly planned?: Planned;
}

interface SentTxn {
  /** The locks that must still be held, or undefined if the transaction requires none. */
  readonly guards: readonly Guard[] | undefined;
  /** The conditions of the planned operations. If one is false, no branch runs. */
  readonly premises?: readonly Condition[];
  readonly conditions: readonly Condition[];
  readonly success: readonly SentOp[];
  readonly failure: readonly SentOp[];
}

const EXTENSIONS: ReadonlySet<TxnOp['kind']> = new Set(['add', 'append', 'enqueue', 'rerun', 'claim']);

/** Resolves with undefined if a lock in `guards` is no longer held. */
export function sendTxn(deps: TxnDeps, txn: SentTxn, given: CallOptions): Promise<TxnResponse> {
  const options = given.timeout === undefined ? withOutageTimeout(deps, txn, given) : given;
  if (txn.success.some(isPlanned) || txn.failure.some(isPlanned)) return planAndSend(deps, txn, options);
  const { requests } = deps;
  const encode: EncodeTxn = ({ guards, success, failure }) =>
    guards === undefined && txn.premises === undefined
      ? requests.txn(txn.conditions, success, failure)
      : requests.guardedTxn(guards ?? [], txn.conditions, success, failure, txn.premises);
  if (!txn.success.some(isRelease) && !txn.failure.some(isRelease)) return send(deps, txn, options, encode);
  if (!deps.isExactlyOnce()) return Promise.reject(unsupportedByEtcd('the release operation'));
  return deps.releases.commit(txn, options, encode, (encodeReleasing) => send(deps, txn, options, encodeReleasing));
}

async function planAndSend(deps: TxnDeps, txn: SentTxn, options: CallOptions): Promise<TxnResponse> {
  const { caller, clock, requests, timeoutMs } = deps;
  const left = timeLeft(clock, { signal: options.signal, timeout: options.timeout ?? timeoutMs });
  const read: ReadRange = (range, fields) => caller.call(requests.range(range, 'linearizable', fields), left());
  for (;;) {
    const [success, failure] = await Promise.all([planBranch(txn.success, read), planBranch(txn.failure, read)]);
    const premises = [...success.premises, ...failure.premises];
    const response = await sendTxn(deps, { ...txn, premises, success: success.ops, failure: failure.ops }, left());
    if (response === undefined) return undefined;
    if (response.isStale === true) continue;
    return { ...response, results: (response.succeeded ? success : failure).resultsOf(response.results) };
  }
}

function isPlanned({ planned }: SentOp): boolean {
  return planned !== undefined;
}

/** Lets a transaction wait for the cluster for as long as one of its locks can outlast an outage. */
function withOutageTimeout({ timeoutMs }: TxnDeps, txn: SentTxn, options: CallOptions): CallOptions {
  let timeout = timeoutMs;
  const extend = ({ waitMs = 0 }: Guard | SentOp): void => void (timeout = Math.max(timeout, waitMs));
  txn.guards?.forEach(extend);
  for (const ops of [txn.success, txn.failure])
    for (const op of ops) {
      extend(op);
      op.releases?.guards.forEach(extend);
    }
  return timeout === timeoutMs ? options : { signal: options.signal, timeout };
}

function isRelease({ wire }: SentOp): boolean {
  return wire.kind === 'release';
}

async function send(deps: TxnDeps, txn: SentTxn, options: CallOptions, encode: EncodeTxn): Promise<TxnResponse> {
  const { caller, expiring, isExactlyOnce } = deps;
  const { guards, premises, conditions, success, failure } = txn;
  const ops = [...success, ...failure];
  const extension = extensionIn(premises?.concat(conditions) ?? conditions, ops);
  // etcd would treat the unknown comparison as true instead of rejecting it.
  if (extension !== undefined && !isExactlyOnce()) throw unsupportedByEtcd(extension);
  const build: BuildWrite<TxnResponse> = (leaseFor) => {
    const request = encode({ guards, success: withLeases(success, leaseFor), failure: withLeases(failure, leaseFor) });
    return extension === undefined ? request : { ...request, extension };
  };
  try {
    return await (ops.some(({ ttl }) => ttl !== undefined)
      ? expiring.call(build, options)
      : caller.call(build(noLease), options));
  } catch (error) {
    // The leader refuses an operation until it can raise the feature level to that of the operation.
    // The session does not retry this refusal, because all later writes would wait for the member that is down.
    const retryable = isQuorateError(error, 'NOT_ENOUGH_STARTED');
    if (extension === undefined || !(retryable || isQuorateError(error, 'UNIMPLEMENTED'))) throw error;
    const { outcome, attempts, member, detail: reason } = error as QuorateError;
    const detail = `the cluster does not support ${extension} yet: ${reason}`;
    throw new QuorateError('UNSUPPORTED', { detail, outcome, retryable, attempts, member, cause: error });
  }
}

function noLease(): never {
  throw new TypeError('the transaction has no key with a ttl');
}

function withLeases(ops: readonly SentOp[], leaseFor: (ttl: number) => LeaseId): readonly TxnOp[] {
  return ops.map(({ wire, ttl }) =>
    ttl === undefined || !('options' in wire)
      ? wire
      : ({ ...wire, options: { ...wire.options, lease: leaseFor(ttl) } } as TxnOp),
  );
}

/** Names the first part of a transaction that etcd lacks. */
function extensionIn(conditions: readonly Condition[], ops: readonly SentOp[]): string | undefined {
  if (ops.some(({ wire }) => wire.kind === 'groupEnqueue' || wire.kind === 'dispatch'))
    return 'groups and limits of queues';
  if (conditions.some(({ target }) => target === 'count')) return 'count comparisons';
  const kind = ops.find(({ wire }) => EXTENSIONS.has(wire.kind))?.wire.kind;
  return kind === undefined ? undefined : `the ${kind} operation`;
}
