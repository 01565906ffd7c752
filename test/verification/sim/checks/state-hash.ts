/**
 * An incremental hash of a store's current keys: an order-independent sum over the key-value pairs. Each event
 * subtracts the old version of its key and adds the new one.
 */
import type { AlarmView } from '../../../../server/state/alarms.ts';
import type { AuthView } from '../../../../server/state/auth/auth-table.ts';
import type { GrantEntry } from '../../../../server/state/model/grant-entry.ts';
import type { GrantView } from '../../../../server/state/grant/grant-table.ts';
import type { LeaseView } from '../../../../server/state/lease/lease-table.ts';
import type { Event, KeyValue, SessionInfo } from '../../../../server/state/model/result.ts';
import type { KeptReply } from '../../../../server/state/session/session.ts';
import type { SessionView } from '../../../../server/state/session/session-table.ts';
import type { StateMachine } from '../../../../server/state/state-machine.ts';
import { getAll } from '../../../server/node/requests.ts';

export class StateHash {
  #high = 0;
  #low = 0;

  static of(machine: StateMachine): StateHash {
    const hash = new StateHash();
    const opened = machine.openRange(getAll(), undefined, Number.MAX_SAFE_INTEGER);
    if (!opened.ok) throw new Error(`the current state cannot be read: ${opened.code}`);
    for (const kv of opened.cursor.result().kvs) hash.#add(kv, 1);
    return hash;
  }

  get value(): number {
    return (this.#high & 0x1fffff) * 0x1_0000_0000 + (this.#low >>> 0);
  }

  take(events: readonly Event[]): void {
    for (const { type, kv, prevKv } of events) {
      if (prevKv !== undefined) this.#add(prevKv, -1);
      if (type === 'put') this.#add(kv, 1);
    }
  }

  #add(kv: KeyValue, sign: 1 | -1): void {
    const known = deps.get(kv) ?? partsOf(kv);
    deps.set(kv, known);
    this.#high = (this.#high + sign * known.high) | 0;
    this.#low = (this.#low + sign * known.low) | 0;
  }
}

/** Returns an order-independent hash of all leases and their keys. */
export function hashOfLeases(leases: LeaseView): number {
  let sum = 0;
  for (const { id, ttlMs, remainingMs } of leases.all()) {
    sum = (sum + hashText(0x811c9dc5, `${id}/${ttlMs}/${remainingMs}/${leases.keysOf(id).join('/')}`)) | 0;
  }
  return sum;
}

/** Returns a hash of the sessions, their cached replies and cluster time. All members must replay the same replies. */
export function hashOfSessions(sessions: SessionView): number {
  let sum = hashText(0x811c9dc5, `${sessions.timeMs}/${sessions.lastId}`);
  for (const { info, replies } of sessions.all()) {
    sum = (sum + hashOfSession(info)) | 0;
    for (const [sequence, reply] of replies) {
      const known = replyHashes.get(reply) ?? hashOfReply(reply);
      replyHashes.set(reply, known);
      sum = (sum + Math.imul(known ^ sequence, 0x9e3779b1 ^ info.id)) | 0;
    }
  }
  return sum;
}

/** Returns a hash of all grant queues, with their holders and waiters, and of the grant counters. */
export function hashOfGrants(grants: GrantView): number {
  const { lastPlace, lastToken, changes } = grants.clock;
  let sum = hashText(0x811c9dc5, `${lastPlace}/${lastToken}/${changes}`);
  if (grants.size === 0) return sum;
  for (const name of grants.names()) {
    const queue = grants.queue(name);
    let queueHash = hashText(0x811c9dc5, name);
    for (const entry of [...(queue?.granted ?? []), ...(queue?.waiting ?? [])]) {
      const known = entryHashes.get(entry) ?? hashText(0x811c9dc5, JSON.stringify(entry, canonical));
      entryHashes.set(entry, known);
      queueHash = Math.imul(queueHash ^ known, 0x01000193);
    }
    sum = (sum + queueHash) | 0;
  }
  return sum;
}

/** Returns all alarms as text, in their stored order. */
export function describeAlarms(alarms: AlarmView): string {
  return alarms
    .all()
    .map(
      ({ member, type, isOwn, reserve }) =>
        `${member} ${type} ${isOwn}${reserve ? ` ${reserve.liveBytes}+${reserve.writtenBytes}` : ''}`,
    )
    .join();
}

/** Returns a hash of the users, roles and auth settings. */
export function hashOfAuth(auth: AuthView): number {
  const known = authHashes.get(auth.version);
  if (known !== undefined) return known;
  const records = [
    auth.settings,
    ...auth.users().map((name) => auth.user(name)),
    ...auth.roles().map((name) => auth.role(name)),
  ];
  const hash = hashText(0x811c9dc5, JSON.stringify(records, canonical));
  authHashes.set(auth.version, hash);
  return hash;
}

const authHashes = new WeakMap<object, number>();

/** Hash cache. It is safe because entries are immutable. */
const entryHashes = new WeakMap<GrantEntry, number>();

/** Hashes a session's fields. It avoids JSON because it runs after every step. */
function hashOfSession({ id, clientName, ttlMs, settled, applied, contactMs, user }: SessionInfo): number {
  let hash = hashText(0x811c9dc5, clientName);
  for (const number of [id, ttlMs, settled, applied, contactMs, user])
    hash = Math.imul(hash ^ number, 0x01000193) ^ (hash >>> 15);
  return hash;
}

/** Hash cache. Replies are immutable and are hashed after every step. */
const replyHashes = new WeakMap<KeptReply, number>();

function hashOfReply({ outcome, revision }: KeptReply): number {
  return hashText(revision, JSON.stringify(outcome, canonical));
}

/** A JSON replacer that sorts object keys, so that equal contents give equal text. */
function canonical(_: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}

interface Deps {
  readonly high: number;
  readonly low: number;
}

/** Hash cache. Each version of a key is needed twice: to add it to the sum and later to subtract it. */
const deps = new WeakMap<KeyValue, Deps>();

function partsOf(kv: KeyValue): Deps {
  let low = hashText(0x811c9dc5, kv.key);
  low = hashText(Math.imul(low ^ kv.version, 0x9e3779b1), kv.value);
  low = Math.imul(low ^ kv.modRevision, 0x85ebca77);
  low = Math.imul(low ^ kv.createRevision ^ Number(kv.lease & 0xffffffffn), 0xc2b2ae3d);
  low ^= low >>> 15;
  const high = Math.imul(low ^ (low >>> 13), 0x27d4eb2f) ^ Math.imul(kv.modRevision + kv.version, 0x165667b1);
  return { high, low };
}

function hashText(start: number, text: string): number {
  let hash = Math.imul(start ^ text.length, 0x01000193);
  for (let place = 0; place < text.length; place += 1) hash = Math.imul(hash ^ text.charCodeAt(place), 0x01000193);
  return hash;
}
