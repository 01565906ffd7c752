/** Rebuilds a state machine from its stored records, slice by slice, at startup or after a snapshot is installed. */
import { assert } from '../../common/assert.ts';
import type { ByteString } from '../lib/bytes.ts';
import { AlarmTable } from './alarms.ts';
import type { AuthRecord } from './model/auth-records.ts';
import { AuthTable } from './auth/auth-table.ts';
import type { Alarm } from './model/command.ts';
import { isAttached } from './model/grant-entry.ts';
import type { GrantRecord } from './grant/grant-table.ts';
import { isVisibleAt, type RevisionRecord } from './mvcc/revision.ts';
import { tombstone } from './mvcc/revision-writer.ts';
import { Store, type StorePoint } from './mvcc/store.ts';
import type { KeyValue, LeaseInfo, MemberRecord, Revision } from './model/result.ts';
import { type SessionRecord, SessionTable } from './session/session-table.ts';
import { StateMachine } from './state-machine.ts';

export class StateRebuild {
  readonly #store: Store;
  readonly #members: readonly MemberRecord[];
  readonly #level: number;
  readonly #sessions = new SessionTable();
  readonly #auth = new AuthTable();
  readonly #alarms: Alarm[] = [];
  #last: Revision = { main: 0, sub: -1 };

  constructor(point: StorePoint & { readonly members: readonly MemberRecord[]; readonly level: number }) {
    this.#store = new Store(point);
    this.#members = point.members;
    this.#level = point.level;
  }

  /** The estimated heap that the records added so far take. */
  get heapBytes(): number {
    return this.#store.heapBytes + this.#sessions.heapBytes + this.#auth.heapBytes;
  }

  /** Adds key versions in ascending revision order. Compacted versions that were not removed yet are harmless. */
  add(records: readonly RevisionRecord[]): void {
    for (const record of records) this.#addOne(record);
  }

  /** Adds leases, before or after the key versions. Old versions may refer to leases that no longer exist. */
  addLeases(leases: readonly LeaseInfo[]): void {
    for (const lease of leases) this.#store.leases.set(lease);
  }

  /** Adds session records. A session must come before its replies. */
  addSessions(records: readonly SessionRecord[]): void {
    for (const record of records) this.#sessions.restore(record);
  }

  /** Adds the stored records of lock holders and waiters. The leases must have been added first. */
  addGrants(records: readonly GrantRecord[]): void {
    const { grants, leases } = this.#store;
    for (const record of records) {
      const hasLease = record.kind === 'putGrant' && isAttached(record.entry);
      assert(!hasLease || leases.get(record.entry.lease) !== undefined, 'grant is attached to an unknown lease');
      grants.restore(record);
    }
  }

  addAuth(records: readonly AuthRecord[]): void {
    for (const record of records) this.#auth.restore(record);
  }

  /** Adds alarms, which must be in their order on disk. */
  addAlarms(alarms: readonly Alarm[]): void {
    for (const alarm of alarms) this.#alarms.push(alarm);
  }

  /** Returns the rebuilt state machine. It resumes any physical compaction that was unfinished. */
  finish(): StateMachine {
    this.#store.finishLoading();
    this.#store.leases.assertComplete();
    this.#sessions.finishRestore();
    return new StateMachine({
      store: this.#store,
      members: this.#members,
      sessions: this.#sessions,
      auth: this.#auth,
      alarms: new AlarmTable(this.#alarms),
      level: this.#level,
    });
  }

  #addOne({ revision, tombstone: isTombstone, kv }: RevisionRecord): void {
    const { main, sub } = revision;
    assert(!isVisibleAt(this.#last, main, sub), 'records out of order', { main, sub });
    assert(main <= this.#store.revision, 'a record beyond the store revision', {
      main,
      revision: this.#store.revision,
    });
    this.#last = revision;
    const history = this.#store.keys.get(kv.key);
    // All versions of a key share one string, as they do when they are written.
    const key = history?.key ?? kv.key;
    this.#store.load(isTombstone ? tombstone(key, main) : history === undefined ? kv : withKey(kv, key), sub, history);
  }
}

/** Lists each field, because in V8 a spread creates a larger object. */
function withKey({ value, createRevision, modRevision, version, lease }: KeyValue, key: ByteString): KeyValue {
  return { key, value, createRevision, modRevision, version, lease };
}
