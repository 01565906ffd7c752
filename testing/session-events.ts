/** Reads the frames of one session stream, and reports the events at which `explore` can place a fault. */
import type { TxnRequest } from '../proto/gen/etcd/kv.ts';
import { ClientFrame, type Reply, type Request, ServerFrame } from '../proto/gen/quorate/v1/session.ts';
import { COPY_PREFIX } from '../client/recipes/data/config.ts';
import type { FaultEvent } from './api.ts';

export interface ClientEvent {
  readonly client: string;
  /** The member to which the client is connected. */
  readonly member: string;
  readonly event: FaultEvent;
  /** The kind of request, or the name of the lock for a grant. */
  readonly subject: string;
  /** True for the requests that precede a lock, and for their replies. */
  readonly isLockStep: boolean;
  /** True for the reply to a put, a delete, or a transaction whose conditions held. */
  readonly isWritten?: boolean;
  /**
   * True if `once` saves a request here: the read after a grant, or the release after a transaction. The number of that
   * request stays unused, because recorded replays refer to the later events by their numbers.
   */
  readonly savesRequest?: boolean;
  /** The longest TTL of the leases that a request creates. */
  readonly leaseTtlMs?: number;
}

export type EventListener = (event: Omit<ClientEvent, 'client' | 'member'>) => void;

interface AwaitedLock {
  readonly attempt: string;
  readonly name: string;
}

type RequestCase = NonNullable<Request['request']>['$case'];

/** Matches the lock of `once`, in any namespace that does not contain the name of another kind of lock. */
const ONCE_LOCK = /^(?:(?!(?:mutex|rwLock|semaphore|election)\/).)*once\//s;

/** The requests that an application causes. The others are the SDK's keepalives, cancellations and lock waits. */
const REQUEST_NAMES: Readonly<Partial<Record<RequestCase, string>>> = {
  read: 'read',
  put: 'put',
  deleteRange: 'delete',
  txn: 'transaction',
  leaseGrant: 'lease grant',
  leaseRevoke: 'lease revocation',
  grantAcquire: 'lock request',
  grantRelease: 'lock release',
  grantExtend: 'lock extension',
  grantReleaseOwned: 'lock release',
  grantProclaim: 'proclamation',
};

export class SessionEvents {
  readonly #listener: EventListener;
  /** The name of the lock of each pending request that a grant can answer, by request number. */
  readonly #awaitedLocks = new Map<bigint, AwaitedLock>();
  /** The name of the lock of each subscription to a grant, by the ID of the acquire request. */
  readonly #subscribedLocks = new Map<string, string>();
  /** The numbers of the pending transactions that release the lock of `once`. */
  readonly #onceStores = new Set<bigint>();
  /** The numbers of the pending requests that are no events. */
  readonly #uncounted = new Set<bigint>();
  /** The locks that a frame in flight grants. */
  readonly #grants = new WeakMap<Uint8Array, readonly string[]>();

  constructor(listener: EventListener) {
    this.#listener = listener;
  }

  /** The client is about to send `bytes`. A batch of requests is one event. */
  sending(bytes: Uint8Array): void {
    const { frame } = ClientFrame.decode(bytes);
    if (frame?.$case !== 'requests') return;
    let leaseTtlMs = 0;
    for (const { number, request } of frame.value.requests) {
      if (request?.$case === 'leaseGrant') leaseTtlMs = Math.max(leaseTtlMs, Number(request.value.TTL) * 1_000);
      if (request?.$case === 'txn' && releasesOnce(request.value)) this.#onceStores.add(number);
      if (isConfigCleanup(request)) this.#uncounted.add(number);
      const lock = awaitedLock(request);
      if (lock !== undefined) this.#awaitedLocks.set(number, lock);
    }
    this.#report(
      'request',
      frame.value.requests.filter(({ number }) => !this.#uncounted.has(number)).map(({ request }) => request?.$case),
      { leaseTtlMs, savesRequest: frame.value.requests.some(({ number }) => this.#onceStores.has(number)) },
    );
  }

  /** The member is about to send `bytes`. The writes that they acknowledge are committed. */
  replying(bytes: Uint8Array): void {
    const { frame } = ServerFrame.decode(bytes);
    if (frame?.$case !== 'replies') return;
    this.#grants.set(
      bytes,
      frame.value.replies.flatMap((reply) => this.#grantedLock(reply) ?? []),
    );
    const stores = frame.value.replies.filter(({ number }) => this.#onceStores.delete(number));
    const counted = frame.value.replies.filter(({ number }) => !this.#uncounted.delete(number));
    this.#report(
      'reply',
      counted.map(({ reply }) => (reply?.$case === 'range' ? 'read' : reply?.$case)),
      { isWritten: counted.some(isWritten), savesRequest: stores.length > 0 },
    );
  }

  /** The client has received `bytes`. */
  received(bytes: Uint8Array): void {
    for (const lock of this.#grants.get(bytes) ?? [])
      this.#listener({ event: 'grant', subject: lock, isLockStep: false, savesRequest: ONCE_LOCK.test(lock) });
  }

  /** Returns the name of the lock that a reply or notice grants, if any. */
  #grantedLock({ number, reply }: Reply): string | undefined {
    if (reply?.$case === 'grantNotice') {
      const name = this.#subscribedLocks.get(reply.value.attempt);
      this.#subscribedLocks.delete(reply.value.attempt);
      return reply.value.state === undefined ? undefined : name;
    }
    const lock = this.#awaitedLocks.get(number);
    this.#awaitedLocks.delete(number);
    if (lock === undefined || (reply?.$case !== 'grantAcquire' && reply?.$case !== 'grantAwait')) return undefined;
    if (reply.value.subscribed === true) this.#subscribedLocks.set(lock.attempt, lock.name);
    return reply.value.token > 0n ? lock.name : undefined;
  }

  #report(event: FaultEvent, cases: readonly (string | undefined)[], details: Partial<ClientEvent>): void {
    const first = cases.find((one = '') => Object.hasOwn(REQUEST_NAMES, one));
    const subject = REQUEST_NAMES[first as RequestCase];
    const isLockStep = first === 'leaseGrant' || first === 'grantAcquire';
    if (subject !== undefined) this.#listener({ event, subject, isLockStep, ...details });
    // A lock request that travels with its lease grant is an event of its own, because recorded replays count it.
    if (cases.includes('leaseGrant') && cases.lastIndexOf('grantAcquire') > cases.indexOf('leaseGrant'))
      this.#report(event, ['grantAcquire'], {});
  }
}

function releasesOnce({ success }: TxnRequest): boolean {
  return success.some(({ request }) =>
    request?.$case === 'requestTxn'
      ? releasesOnce(request.value)
      : request?.$case === 'requestRelease' && ONCE_LOCK.test(Buffer.from(request.value.name).toString()),
  );
}

/** A config checks for an outdated copy of its value, and deletes it. Recorded replays have no numbers for these requests. */
function isConfigCleanup(request: Request['request']): boolean {
  const isCopy = (key: Uint8Array): boolean => Buffer.from(key).includes(COPY_PREFIX);
  if (request?.$case === 'read') return request.value.range?.keysOnly === true && isCopy(request.value.range.key);
  const deletion = request?.$case === 'txn' ? request.value.success[0]?.request : undefined;
  return deletion?.$case === 'requestDeleteRange' && isCopy(deletion.value.key);
}

function isWritten({ reply }: Reply): boolean {
  return reply?.$case === 'txn' ? reply.value.succeeded : reply?.$case === 'put' || reply?.$case === 'deleteRange';
}

function awaitedLock(request: Request['request']): AwaitedLock | undefined {
  if (request?.$case === 'grantAcquire')
    return { attempt: request.value.attempt, name: Buffer.from(request.value.names[0] ?? []).toString() };
  if (request?.$case !== 'grantAwait' || request.value.untilLost || request.value.untilWanted) return undefined;
  return { attempt: request.value.attempt, name: Buffer.from(request.value.name).toString() };
}
