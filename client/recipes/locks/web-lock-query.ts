/** Lists the holders and waiters of locks for `client.locks.query`. */
import { endOfPrefix } from '#common/key-range.js';
import {
  CoordinationDefinition,
  type GrantEntry,
  GrantMode,
  type GrantQueue,
} from '@quorate/proto/quorate/v1/coordination.js';
import type { AdminRpc } from '../../admin/rpc.js';
import type { CallOptions } from '../../calls/caller.js';
import { timeLeft, withTimeout } from '../../calls/waiting.js';
import { checkInteger, invalid } from '../../core/numbers.js';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.js';
import { invalidArgument, isQuorateError, unsupportedByEtcd } from '../../core/quorate-error.js';
import { withRetries } from '../runtime/retry.js';
import { keysOf, type LockDeps } from './own-locks.js';
import type { LockMode } from './web-lock-request.js';

/** Options of `client.locks.query`. Without `name` or `prefix`, it selects all locks in the client's namespace. */
export interface LockQueryOptions extends CallOptions {
  /** Selects one lock. */
  readonly name?: string;
  /** Selects the locks whose names start with this text. */
  readonly prefix?: string;
  /** The maximum number of names, from 1 to 1,000. Default: 1,000. */
  readonly limit?: number;
}

/** A holder or waiter of a lock. */
export interface LockInfo {
  readonly name: string;
  readonly mode: LockMode;
  /** The request's `metadata`, which defaults to the `name` of its client, or else to its host name and process ID. */
  readonly clientId: string;
  /** The fencing token of a holder. A waiter has none. */
  readonly token?: number;
  /** The owner ID of an expiring lock. */
  readonly owner?: string;
  /** The member's estimate of the milliseconds until an expiring lock ends. Only a holder has it. */
  readonly remainingMs?: number;
}

/** The result of `client.locks.query`. Both lists are sorted by name, and then in the order of the grants. */
export interface LockSnapshot {
  readonly held: LockInfo[];
  readonly pending: LockInfo[];
  /** True if the lists omit entries: beyond `limit` names, or beyond 1,024 holders or 100 waiters of one name. */
  readonly truncated: boolean;
}

export interface WebLockDeps extends LockDeps {
  readonly rpc: AdminRpc;
  /** Returns the name under which the cluster stores a lock. */
  readonly storedName: (name: string) => Buffer;
}

/** The most names that a member returns. */
const NAMES_MAX = 1_000;
const QUERY_OPTIONS: NamesOf<LockQueryOptions> = { name: true, prefix: true, limit: true, ...CALL_OPTIONS };

export async function queryLocks(deps: WebLockDeps, options: LockQueryOptions): Promise<LockSnapshot> {
  checkQuery(options);
  const { clock, caller, order, rpc, storedName } = deps;
  const { name, prefix = '', limit = NAMES_MAX, timeout = deps.timeoutMs, signal } = options;
  const left = timeLeft(clock, { timeout, signal });
  const start = storedName(name ?? prefix);
  const startKey = keysOf([start]).join();
  // The read bypasses the session, so it must wait for the client's earlier requests, aborts and releases.
  await order.submitted((key) => (name === undefined ? key.startsWith(startKey) : key === startKey), left());
  await new Promise<void>((resolve) => clock.defer(resolve));
  await withTimeout(clock, left(), caller.writes.settled() ?? Promise.resolve());
  const request = { name: start, limit, ...(name === undefined && { rangeEnd: endOfPrefix(start) }) };
  const { response } = await withRetries(deps, left(), (attempt) =>
    rpc.read(CoordinationDefinition, 'describe', request, attempt),
  ).catch((error: unknown) => {
    throw isQuorateError(error, 'UNIMPLEMENTED') ? unsupportedByEtcd('client.locks') : error;
  });
  const prefixBytes = storedName('').length;
  const list = (part: 'granted' | 'waiting'): LockInfo[] =>
    response.queues.flatMap((queue) => {
      const own = queue.name.toString('utf8', prefixBytes);
      return queue[part].filter(({ isBar }) => !isBar).map((entry) => infoOf(own, entry));
    });
  return { held: list('granted'), pending: list('waiting'), truncated: response.more || response.queues.some(isCut) };
}

function checkQuery(options: LockQueryOptions): void {
  if (typeof options !== 'object' || options === null)
    throw invalid('locks.query takes an object such as { name } or { prefix }', options);
  checkOptions('locks.query', options, QUERY_OPTIONS);
  const { name, prefix, limit = NAMES_MAX } = options;
  if (name !== undefined && prefix !== undefined) throw invalidArgument('name and prefix exclude each other');
  for (const [option, value = ''] of Object.entries({ name, prefix }))
    if (typeof value !== 'string') throw invalid(`${option} must be a string`, value);
  checkInteger('limit', limit, 1, NAMES_MAX);
}

function infoOf(name: string, { mode, metadata, token, owner, remainingMs }: GrantEntry): LockInfo {
  return {
    name,
    mode: mode === GrantMode.SHARED ? 'shared' : 'exclusive',
    clientId: metadata.toString(),
    ...(token > 0n && { token: Number(token) }),
    ...(remainingMs !== undefined && { owner }),
    ...(remainingMs !== undefined && token > 0n && { remainingMs }),
  };
}

function isCut({ granted, grantedCount, waiting, waitingCount }: GrantQueue): boolean {
  return granted.length < grantedCount || waiting.length < waitingCount;
}
