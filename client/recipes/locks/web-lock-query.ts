/** Lists the holders and waiters of locks for `client.locks.query`. */
import { isUtf8 } from 'node:buffer';
import { endOfPrefix } from '../../../common/key-range.ts';
import {
  CoordinationDefinition,
  type GrantEntry,
  GrantMode,
  type GrantQueue,
} from '../../../proto/gen/quorate/v1/coordination.ts';
import type { AdminRpc } from '../../admin/rpc.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { timeLeft, withTimeout } from '../../calls/waiting.ts';
import { checkInteger, invalid } from '../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.ts';
import { invalidArgument, isQuorateError, unsupportedByEtcd } from '../../core/quorate-error.ts';
import { withRetries } from '../runtime/retry.ts';
import { keysOf, type LockDeps } from './self-waits.ts';
import type { LockMode } from './web-lock-request.ts';

/** Options of `client.locks.query`. Without `name` or `prefix`, it selects all locks in the client's namespace. */
export interface LockQueryOptions extends CallOptions {
  /** Selects one lock. */
  readonly name?: string;
  /** Selects the locks whose names start with this text. */
  readonly prefix?: string;
  /** Selects the holders and waiters of expiring locks that have this owner ID. */
  readonly owner?: string | undefined;
  /** Continues an earlier query: pass the `next` of its result. Do not combine it with `name`. */
  readonly after?: string | undefined;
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
  /** The value of `after` for the next page, or undefined on the last page. The last page can be empty. */
  readonly next?: string | undefined;
}

export interface WebLockDeps extends LockDeps {
  readonly rpc: AdminRpc;
  /** Returns the name under which the cluster stores a lock. */
  readonly storedName: (name: string) => Buffer;
}

/** The most names that a member returns. */
const NAMES_MAX = 1_000;
/** Starts a cursor that has a name in hexadecimal, because the name is not UTF-8. No decoded name has a lone surrogate. */
const HEX_CURSOR = '\udc00';
const QUERY_OPTIONS: NamesOf<LockQueryOptions> = {
  name: true,
  prefix: true,
  owner: true,
  after: true,
  limit: true,
  ...CALL_OPTIONS,
};

export async function queryLocks(deps: WebLockDeps, options: LockQueryOptions): Promise<LockSnapshot> {
  checkQuery(options);
  const { clock, caller, order, storedName } = deps;
  const { name, prefix = '', owner, after, limit = NAMES_MAX, timeout = deps.timeoutMs, signal } = options;
  const left = timeLeft(clock, { timeout, signal });
  const start = storedName(name ?? prefix);
  const startKey = keysOf([start]).join();
  // The read bypasses the session, so it must wait for the client's earlier requests, aborts and releases.
  await order.submitted((key) => (name === undefined ? key.startsWith(startKey) : key === startKey), left());
  await new Promise<void>((resolve) => clock.defer(resolve));
  await withTimeout(clock, left(), caller.writes.settled() ?? Promise.resolve());
  const namespace = storedName('');
  const resumed = after === undefined ? start : successorOf(Buffer.concat([namespace, nameFromCursor(after)]));
  const range = {
    name: resumed.compare(start) > 0 ? resumed : start,
    ...(name === undefined && { rangeEnd: endOfPrefix(start) }),
  };
  const { queues, hasMore, isIncomplete } = await readPage(deps, range, { owner, limit }, left);
  const list = (part: 'granted' | 'waiting'): LockInfo[] =>
    queues.flatMap((queue) => {
      const own = queue.name.toString('utf8', namespace.length);
      return queue[part].filter((entry) => isSelected(entry, owner)).map((entry) => infoOf(own, entry));
    });
  const last = hasMore ? queues.at(-1) : undefined;
  return {
    held: list('granted'),
    pending: list('waiting'),
    truncated: hasMore || isIncomplete,
    ...(last !== undefined && { next: cursorOf(last.name.subarray(namespace.length)) }),
  };
}

interface Page {
  readonly queues: readonly GrantQueue[];
  readonly hasMore: boolean;
  /** Whether a member has omitted holders or waiters of a name. */
  readonly isIncomplete: boolean;
}

/** Reads up to `limit` names. Members do not filter by owner, so with `owner` this can take one request per 1,000 names. */
async function readPage(
  deps: WebLockDeps,
  range: { readonly name: Buffer; readonly rangeEnd?: Buffer },
  { owner, limit }: { readonly owner: string | undefined; readonly limit: number },
  left: () => CallOptions,
): Promise<Page> {
  const queues: GrantQueue[] = [];
  let isIncomplete = false;
  let request = { ...range, limit: owner === undefined ? limit : NAMES_MAX };
  for (;;) {
    const { response } = await withRetries(deps, left(), (attempt) =>
      deps.rpc.read(CoordinationDefinition, 'describe', request, attempt),
    ).catch((error: unknown) => {
      throw isQuorateError(error, 'UNIMPLEMENTED') ? unsupportedByEtcd('client.locks') : error;
    });
    for (const queue of response.queues) {
      const isListed =
        owner === undefined || [...queue.granted, ...queue.waiting].some((entry) => isSelected(entry, owner));
      if (isListed && queues.length === limit) return { queues, hasMore: true, isIncomplete };
      if (isListed) queues.push(queue);
      isIncomplete ||= isCut(queue);
    }
    const last = response.queues.at(-1);
    if (!response.more || last === undefined || queues.length === limit)
      return { queues, hasMore: response.more, isIncomplete };
    request = { ...request, name: successorOf(last.name) };
  }
}

function checkQuery(options: LockQueryOptions): void {
  if (typeof options !== 'object' || options === null)
    throw invalid('locks.query takes an object such as { name } or { prefix }', options);
  checkOptions('locks.query', options, QUERY_OPTIONS);
  const { name, prefix, owner, after, limit = NAMES_MAX } = options;
  if (name !== undefined && prefix !== undefined) throw invalidArgument('name and prefix exclude each other');
  if (name !== undefined && after !== undefined) throw invalidArgument('name and after exclude each other');
  for (const [option, value = ''] of Object.entries({ name, prefix, owner, after }))
    if (typeof value !== 'string') throw invalid(`${option} must be a string`, value);
  if (owner === '') throw invalidArgument('owner must not be empty: omit it to list the locks of all owners');
  checkInteger('limit', limit, 1, NAMES_MAX);
}

function isSelected(entry: GrantEntry, owner: string | undefined): boolean {
  return !entry.isBar && (owner === undefined || (entry.remainingMs !== undefined && entry.owner === owner));
}

function successorOf(name: Buffer): Buffer {
  return Buffer.concat([name, Buffer.of(0)]);
}

function cursorOf(name: Buffer): string {
  return isUtf8(name) ? name.toString() : HEX_CURSOR + name.toString('hex');
}

function nameFromCursor(cursor: string): Buffer {
  return cursor.startsWith(HEX_CURSOR) ? Buffer.from(cursor.slice(HEX_CURSOR.length), 'hex') : Buffer.from(cursor);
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
