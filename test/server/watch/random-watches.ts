/**
 * Runs a random program against the watch hub: all kinds of requests, streams that open and close, stalled readers,
 * compactions and snapshot installs. It records each watcher's output for the watch checker.
 */
import { type Random, seededRandom } from '../../../server/lib/random.ts';
import { WATCH_LIMITS, type WatchLimits } from '../../../server/watch/watch-limits.ts';
import type { WatchOutput, WatchSpec } from '../../../server/watch/watch-output.ts';
import type { WatchStream } from '../../../server/watch/watch-stream.ts';
import type { WatchHistory, WatchRecord, RecordedResponse } from '../../verification/checkers/watch-record.ts';
import { KvGenerator } from '../state/kv-generator.ts';
import { HubFixture } from './hub-kit.ts';

const KEYS = ['\0', 'a', 'a\0', 'a\xff', 'b', 'c', 'd', '\xff', '\xff\xff'];
const ENDS = ['', '', '\0', 'b', 'c', 'c', '\xff', '\xff\xff'];

/** Limits so small that the programs hit all of them constantly. */
const TIGHT: WatchLimits = {
  ...WATCH_LIMITS,
  streamBatchesMax: 3,
  streamBytesMax: 1_500,
  mergedEventsMax: 3,
  mergedBytesMax: 600,
  sliceRevisionsMax: 3,
  sliceBytesMax: 500,
  sliceVisitsMax: 4,
  recentRevisionsMax: 6,
  recentBytesMax: 2_000,
  watchersMax: 12,
  watchedKeyBytesMax: 10_000,
};

interface WatcherLog {
  readonly name: string;
  readonly spec: WatchSpec;
  readonly responses: RecordedResponse[];
  isOver: boolean;
}

interface Reader {
  readonly stream: WatchStream;
  /** Create requests that have no response yet, in order. */
  readonly pending: { readonly spec: WatchSpec; readonly id: bigint }[];
  readonly byId: Map<bigint, WatcherLog>;
}

export interface RandomWatchesResult {
  readonly history: WatchHistory;
  readonly records: readonly WatchRecord[];
  readonly counts: Readonly<Record<string, number>>;
  /** The peak size of any stream's output queue, in bytes. */
  readonly mostBytes: number;
  readonly isEmptyAtEnd: boolean;
}

export function randomWatches(seed: number, steps: number, limits: Partial<WatchLimits> = {}): RandomWatchesResult {
  return new RandomWatches(seededRandom(seed), { ...TIGHT, ...limits }).run(steps);
}

class RandomWatches {
  readonly #random: Random;
  readonly #fixture: HubFixture;
  readonly #generator: KvGenerator;
  readonly #readers = new Set<Reader>();
  readonly #logs: WatcherLog[] = [];
  readonly #counts: Record<string, number> = {};
  #mostBytes = 0;

  constructor(random: Random, limits: WatchLimits) {
    this.#random = random;
    this.#fixture = new HubFixture(limits);
    this.#generator = new KvGenerator(random);
  }

  run(steps: number): RandomWatchesResult {
    for (let step = 0; step < steps; step += 1) this.#step();
    this.#drain();
    const { machine, hub, events } = this.#fixture;
    const demandedUpTo = machine.revision;
    const records = this.#logs.map(({ isOver, ...log }) => (isOver ? log : { ...log, demandedUpTo }));
    for (const { stream } of this.#readers) stream.close();
    return {
      history: { events, compactedRevision: machine.compactedRevision },
      records,
      counts: this.#counts,
      mostBytes: this.#mostBytes,
      isEmptyAtEnd: hub.isEmpty,
    };
  }

  #step(): void {
    const roll = this.#random.below(100);
    if (roll < 45) this.#command();
    else if (roll < 60) this.#read(this.#random.below(6));
    else if (roll < 72) this.#fixture.feedOnce();
    else if (roll < 82) this.#create();
    else if (roll < 88) this.#cancel();
    else if (roll < 91) this.#reader()?.stream.requestProgress();
    else if (roll < 94) this.#reader()?.stream.notifyProgress();
    else if (roll < 96) this.#openOrClose();
    else if (roll < 97) this.#replaceState();
    else this.#fixture.hub.takeReadable();
    for (const { stream } of this.#readers) this.#mostBytes = Math.max(this.#mostBytes, stream.queued.bytes);
  }

  #command(): void {
    this.#generator.revision = this.#fixture.machine.revision;
    this.#fixture.apply(this.#generator.command());
  }

  /** Simulates a snapshot install: the state jumps several revisions ahead without publishing events. */
  #replaceState(): void {
    for (let count = this.#random.below(12); count > 0; count -= 1) {
      this.#generator.revision = this.#fixture.machine.revision;
      this.#fixture.applyUnseen(this.#generator.command());
    }
    this.#fixture.hub.reload(this.#fixture.machine.revision);
    this.#count('reload');
  }

  #openOrClose(): void {
    const reader = this.#reader();
    if (this.#readers.size < 4 || reader === undefined) {
      this.#readers.add({ stream: this.#fixture.open(), pending: [], byId: new Map() });
      return;
    }
    if (this.#random.below(2) === 0) return;
    reader.stream.close();
    for (const log of reader.byId.values()) log.isOver = true;
    this.#readers.delete(reader);
  }

  #create(): void {
    const reader = this.#reader();
    if (reader === undefined) return this.#openOrClose();
    const { machine } = this.#fixture;
    const roll = this.#random.below(10);
    const past = Math.max(1, machine.revision - this.#random.below(15));
    const startRevision =
      roll < 4 ? 0 : roll < 8 ? past : roll < 9 ? machine.revision + this.#random.below(6) : machine.compactedRevision;
    const spec: WatchSpec = {
      key: this.#pick(KEYS),
      rangeEnd: this.#pick(ENDS),
      startRevision: this.#random.below(60) === 0 ? -3 : Math.max(0, startRevision),
      noPut: this.#random.below(8) === 0,
      noDelete: this.#random.below(8) === 0,
      prevKv: this.#random.below(2) === 0,
      progressNotify: this.#random.below(2) === 0,
      fragment: false,
    };
    const id = this.#random.below(3) === 0 ? BigInt(this.#random.below(6) - 2) : 0n;
    reader.pending.push({ spec, id });
    reader.stream.create(spec, id);
  }

  #cancel(): void {
    const reader = this.#reader();
    const ids = [...(reader?.byId.keys() ?? []), 99n];
    reader?.stream.cancel(this.#pick(ids));
  }

  #read(count: number): void {
    const reader = this.#reader();
    for (let taken = 0; taken < count; taken += 1) {
      const output = reader?.stream.take();
      if (reader === undefined || output === undefined) return;
      this.#receive(reader, output);
    }
  }

  #receive(reader: Reader, output: WatchOutput): void {
    this.#count(output.kind);
    switch (output.kind) {
      case 'created':
        return this.#begin(reader, output.watchId, output.revision);
      case 'refused':
        this.#count(output.reason);
        reader.pending.shift();
        return;
      case 'events':
        if (output.events.length > 1) this.#count('largeBatch');
        return this.#record(reader, output.watchId, { ...output });
      case 'progress':
        if (output.watchId !== -1n || reader.byId.has(-1n)) return this.#record(reader, output.watchId, { ...output });
        for (const id of reader.byId.keys()) this.#record(reader, id, { ...output });
        return;
      case 'canceled': {
        if (output.compactRevision > 0) this.#count('compacted');
        this.#record(reader, output.watchId, { ...output });
        const log = reader.byId.get(output.watchId);
        if (log !== undefined) log.isOver = true;
        reader.byId.delete(output.watchId);
        return;
      }
    }
  }

  #begin(reader: Reader, id: bigint, revision: number): void {
    const pending = reader.pending.shift();
    if (pending === undefined || reader.byId.has(id)) throw new Error(`${id} was created without a request`);
    if (pending.id !== 0n && pending.id !== id) throw new Error(`${id} was created, ${pending.id} was requested`);
    const log: WatcherLog = { name: `w${this.#logs.length}`, spec: pending.spec, responses: [], isOver: false };
    log.responses.push({ kind: 'created', revision });
    this.#logs.push(log);
    reader.byId.set(id, log);
  }

  #record(reader: Reader, id: bigint, responses: RecordedResponse): void {
    const log = reader.byId.get(id);
    if (log === undefined) throw new Error(`${responses.kind} for ${id}, which is not there`);
    log.responses.push(responses);
  }

  /** Reads all streams and feeds all lagging watchers until no work is left. */
  #drain(): void {
    for (let isBusy = true; isBusy;) {
      isBusy = this.#fixture.feedOnce();
      for (const reader of this.#readers) {
        for (let output = reader.stream.take(); output !== undefined; output = reader.stream.take()) {
          this.#receive(reader, output);
          isBusy = true;
        }
      }
    }
  }

  #reader(): Reader | undefined {
    const all = [...this.#readers];
    return all[this.#random.below(Math.max(1, all.length))];
  }

  #pick<T>(values: readonly T[]): T {
    const value = values[this.#random.below(values.length)];
    if (value === undefined) throw new Error('nothing to pick from');
    return value;
  }

  #count(what: string): void {
    this.#counts[what] = (this.#counts[what] ?? 0) + 1;
  }
}
