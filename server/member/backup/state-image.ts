/**
 * The records of a backup at one log index, taken from the state machine while writes continue. The image refers to the
 * state machine's immutable objects and copies no value. Old values exist only on disk, so the image has the state as
 * it would be after a compaction at its revision.
 */
import { assert } from '../../../common/assert.ts';
import { type ByteString, compareBigints } from '../../lib/bytes.ts';
import { LargeMap } from '../../lib/large-map.ts';
import { type Run, SortedRuns } from '../../lib/sorted-runs.ts';
import type { GrantEntry } from '../../state/model/grant-entry.ts';
import type { Event, KeyValue, LeaseInfo, PutRevision, StateWrite } from '../../state/model/result.ts';
import { isInMemory, type KeyHistory } from '../../state/mvcc/key-history.ts';
import { afterAllOf, FIRST_REVISION } from '../../state/mvcc/revision.ts';
import { tombstone } from '../../state/mvcc/revision-writer.ts';
import { recoveryMarkWrites } from '../../state/recovery-mark.ts';
import type { StateMachine } from '../../state/state-machine.ts';

/** The number of keys, leases or locks that are collected and sorted without yielding to the event loop. */
const RUN_ITEMS = 4_096;

export class StateImage {
  readonly revision: number;
  readonly #versions = new SortedRuns<PutRevision>(byRevision);
  readonly #leases = new SortedRuns<LeaseInfo>(byUnsignedId);
  readonly #grants = new SortedRuns<GrantEntry>((a, b) => a.place - b.place);
  readonly #compacted: readonly StateWrite[];
  readonly #recoveryMark: readonly StateWrite[];
  readonly #clocks: readonly StateWrite[];
  readonly #auth: readonly StateWrite[];
  /** The versions at `revision` that later writes have replaced. It is needed only until all keys are collected. */
  #replaced: LargeMap<ByteString, KeyValue> | undefined = new LargeMap();

  /** Call `collect` before the state machine applies another command, and pass all later events to `keepReplaced`. */
  constructor({ revision, recoveryRevision, sessions, grants, auth }: StateMachine) {
    this.revision = revision;
    this.#compacted = revision > FIRST_REVISION ? [{ kind: 'compacted', revision }] : [];
    this.#recoveryMark = recoveryMarkWrites(recoveryRevision);
    this.#clocks = [
      { kind: 'sessionClock', clock: { timeMs: sessions.timeMs, lastId: sessions.lastId } },
      { kind: 'grantClock', clock: grants.clock },
    ];
    const users = auth.users().flatMap((name) => auth.user(name) ?? []);
    const roles = auth.roles().flatMap((name) => auth.role(name) ?? []);
    this.#auth = [
      { kind: 'authSettings', settings: auth.settings },
      ...users.map((user) => ({ kind: 'putUser', user }) as const),
      ...roles.map((role) => ({ kind: 'putRole', role }) as const),
    ];
  }

  /** Collects the keys, leases and locks. It awaits `pause` after each run, and rejects if `pause` does. */
  async collect(machine: StateMachine, pause: () => Promise<void>): Promise<void> {
    const leases = [...machine.leases.all()];
    const grants = machine.grants.entries();
    const pin = machine.pin(afterAllOf(this.revision));
    try {
      let from: ByteString | undefined = '';
      while (from !== undefined) {
        from = this.#collectKeys(machine, from);
        await pause();
      }
    } finally {
      this.#replaced = undefined;
      pin.release();
    }
    await addInRuns(this.#leases, leases, pause);
    await addInRuns(this.#grants, grants, pause);
  }

  /** Returns the version in this image that `event` has removed from the state machine, if there is one. */
  keepReplaced({ prevKv }: Event): KeyValue | undefined {
    if (prevKv === undefined || prevKv.modRevision > this.revision) return undefined;
    this.#replaced?.set(prevKv.key, prevKv);
    return prevKv;
  }

  /** Yields the records in the order of the state's tables on disk. */
  *writes(): Generator<StateWrite> {
    for (const record of this.#compacted) yield record;
    for (const record of this.#recoveryMark) yield record;
    yield* this.#versions;
    for (const lease of this.#leases) yield { kind: 'putLease', lease };
    for (const record of this.#clocks) yield record;
    for (const entry of this.#grants) yield { kind: 'putGrant', entry };
    for (const record of this.#auth) yield record;
  }

  /** Frees the keys, leases and locks. `writes` is incomplete from then on. */
  clear(): void {
    this.#replaced = undefined;
    for (const runs of [this.#versions, this.#leases, this.#grants]) runs.clear();
  }

  /** Adds one run of keys, and returns the key at which the next run starts. */
  #collectKeys(machine: StateMachine, from: ByteString): ByteString | undefined {
    const found: PutRevision[] = [];
    const next = machine.keyIndex.keys.scan(from, undefined, RUN_ITEMS, (history) => {
      history.visitVersions(afterAllOf(this.revision), (main, sub) => {
        const kv = this.#versionOf(history);
        if (kv !== undefined) found.push(putRevision(kv, sub));
        // A compaction keeps the deletions of its own revision, so that a watch from that revision receives them.
        else if (main === this.revision) found.push(putRevision(tombstone(history.key, main), sub));
        return false;
      });
      return true;
    });
    this.#versions.add(compactRun(found.sort(byRevision)));
    return next;
  }

  #versionOf(history: KeyHistory): KeyValue | undefined {
    const version = history.at(afterAllOf(this.revision));
    if (version === undefined || isInMemory(version)) return version;
    const kv = this.#replaced?.get(version.key);
    assert(kv !== undefined, 'a replaced version was not kept', { modRevision: version.modRevision });
    return kv;
  }
}

/** Stores sorted versions with one pointer each on the heap. */
function compactRun(versions: readonly PutRevision[]): Run<PutRevision> {
  const kvs = versions.map(({ kv }) => kv);
  const subs = Uint32Array.from(versions, ({ revision }) => revision.sub);
  return {
    at(index) {
      const kv = kvs[index];
      return kv && putRevision(kv, subs[index] ?? 0);
    },
  };
}

async function addInRuns<T>(runs: SortedRuns<T>, items: readonly T[], pause: () => Promise<void>): Promise<void> {
  for (let first = 0; first < items.length; first += RUN_ITEMS) {
    runs.add(items.slice(first, first + RUN_ITEMS).sort(runs.compare));
    await pause();
  }
}

function putRevision(kv: KeyValue, sub: number): PutRevision {
  return { kind: 'putRevision', revision: { main: kv.modRevision, sub }, tombstone: kv.version === 0, kv };
}

function byRevision({ revision: a }: PutRevision, { revision: b }: PutRevision): number {
  return a.main - b.main || a.sub - b.sub;
}

/** Orders leases as their big-endian keys in a backup are ordered. */
function byUnsignedId(a: LeaseInfo, b: LeaseInfo): number {
  return compareBigints(BigInt.asUintN(64, a.id), BigInt.asUintN(64, b.id));
}
