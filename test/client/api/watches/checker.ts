/**
 * Checks the output of a client's watch against the store's full history. It checks the nine properties of the watch
 * checker across reconnects, the initial state, and that applying all events yields the store's final state.
 *
 * Each `resync` starts a new record for the watch checker, because the client must hide broken streams but must report
 * a compaction that lost events.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Event, KeyValue } from '../../../../server/state/model/result.ts';
import { checkWatches, isWatched } from '../../../verification/checkers/watch-checker.ts';
import type { WatchRecord, RecordedResponse } from '../../../verification/checkers/watch-record.ts';
import { applyTo, type Contents, type StoreHistory } from './store-history.ts';
import type { WatchParams, RecordedBatch, RecordedEvent, Watched } from './watched.ts';

/** Returns one message per violation. The watch must have delivered all events up to `demandedUpTo`. */
export function checkWatch(history: StoreHistory, watched: Watched, demandedUpTo: number): readonly string[] {
  const { records, problems } = new RecordMaker(history, watched, demandedUpTo).run();
  const compactedRevision = Math.max(-1, ...watched.received.map((received) => received.compactedRevision));
  const violations = checkWatches({ events: history.events, compactedRevision }, records);
  return [
    ...violations.map(({ property, detail }) => `${property}: ${watched.params.name}: ${detail}`),
    ...problems.map((violation) => `${watched.params.name}: ${violation}`),
  ];
}

class RecordMaker {
  readonly #history: StoreHistory;
  readonly #params: WatchParams;
  readonly #batches: readonly RecordedBatch[];
  readonly #demandedUpTo: number;
  readonly #records: WatchRecord[] = [];
  readonly #problems: string[] = [];
  /** The responses of the current record, or undefined between records. */
  #responses: RecordedResponse[] | undefined;
  #from = 0;
  /** The initial state, while its batches are being delivered. */
  #state: { readonly revision: number; readonly entries: KeyValue[] } | undefined;
  /** The state that results from applying all batches so far, or undefined if the reader lacks a complete state. */
  #contents: Map<string, KeyValue> | undefined;

  constructor(history: StoreHistory, { params, received }: Watched, demandedUpTo: number) {
    this.#history = history;
    this.#params = params;
    this.#batches = received;
    this.#demandedUpTo = demandedUpTo;
  }

  run(): { readonly records: readonly WatchRecord[]; readonly problems: readonly string[] } {
    const { from } = this.#params;
    if (from > 0) this.#begin(from, from - 1, this.#batches[0]?.compactedRevision ?? -1);
    if (from === 1) this.#contents = new Map();
    for (const received of this.#batches) this.#take(received);
    if (this.#responses === undefined) this.#problems.push('protocol: it ends before it has begun');
    else this.#end(this.#demandedUpTo);
    if (this.#contents !== undefined) this.#compare('fold', this.#contents, this.#demandedUpTo);
    return { records: this.#records, problems: this.#problems };
  }

  #take(received: RecordedBatch): void {
    switch (received.kind) {
      case 'initial':
        return this.#takeState(received);
      case 'synced':
        return this.#takeMark(received);
      case 'events':
        return this.#takeEvents(received);
      case 'resync':
        return this.#takeResync(received);
    }
  }

  #takeState({ revision, entries }: Extract<RecordedBatch, { readonly kind: 'initial' }>): void {
    if (!this.#params.initial) this.#problems.push('protocol: a state that nobody asked for');
    if (this.#responses !== undefined) this.#problems.push('protocol: a state amid events');
    this.#state ??= { revision, entries: [] };
    if (this.#state.revision !== revision) this.#problems.push('state: of more than one revision');
    this.#state.entries.push(...entries);
  }

  #takeMark({ revision, compactedRevision }: RecordedBatch): void {
    if (this.#responses !== undefined || this.#params.from > 0) this.#problems.push('protocol: a mark amid events');
    if (this.#params.initial) {
      const { entries = [], revision: read = revision } = this.#state ?? {};
      if (read !== revision) this.#problems.push(`state: read at ${read}, complete at ${revision}`);
      const contents = new Map(entries.map((entry) => [entry.key, entry]));
      if (contents.size !== entries.length) this.#problems.push('state: a key twice');
      this.#compare('state', contents, revision);
      this.#contents = contents;
      this.#state = undefined;
    }
    this.#begin(revision + 1, revision, compactedRevision);
  }

  #takeEvents({ events, revision, compactedRevision }: Extract<RecordedBatch, { readonly kind: 'events' }>): void {
    if (this.#responses === undefined) return void this.#problems.push('protocol: events before a mark');
    const placed = events.map((event) => this.#placed(event));
    this.#responses.push({ kind: 'events', revision, events: placed, compactedRevision });
    if (placed.at(-1)?.revision.main !== revision) {
      this.#problems.push(`bookmarkable: a batch says ${revision} and ends elsewhere`);
    }
    for (const event of placed) if (this.#contents !== undefined) applyTo(this.#contents, event);
    if (!this.#params.prevKv && events.some(({ prevKv }) => prevKv !== undefined)) {
      this.#problems.push(`prevKv: at ${revision}, though it was not requested`);
    }
  }

  #takeResync({ revision, compactedRevision }: RecordedBatch): void {
    this.#contents = undefined;
    if (this.#responses !== undefined) {
      this.#responses.push({ kind: 'canceled', compactRevision: revision, compactedRevision });
      this.#end(undefined);
    } else if (this.#state === undefined) this.#problems.push('protocol: nothing was lost');
    // A resync during the initial state is only valid if a compaction interrupted the read.
    else if (revision > compactedRevision) this.#problems.push(`protocol: nothing was compacted at ${revision}`);
    this.#state = undefined;
    if (!this.#params.initial) this.#begin(revision, revision - 1, compactedRevision);
  }

  #begin(from: number, revision: number, compactedRevision: number): void {
    this.#from = from;
    this.#responses = [{ kind: 'created', revision, compactedRevision }];
  }

  #end(demandedUpTo: number | undefined): void {
    const { name, key, rangeEnd, prevKv } = this.#params;
    const never = { noPut: false, noDelete: false, progressNotify: false, fragment: false };
    const spec = { key, rangeEnd, prevKv, startRevision: this.#from, ...never };
    const responses = this.#responses ?? [];
    this.#records.push({ name, spec, responses, ...(demandedUpTo === undefined ? {} : { demandedUpTo }) });
    this.#responses = undefined;
  }

  #placed(event: RecordedEvent): Event {
    const main = event.kv.modRevision;
    return { ...event, revision: { main, sub: this.#history.placeOf(main, event.kv.key) } };
  }

  #compare(what: string, contents: Contents, revision: number): void {
    const stored = [...this.#history.contentsAt(revision)].filter(([key]) => isWatched(this.#params, key));
    if (!isDeepStrictEqual(new Map(stored), contents)) {
      this.#problems.push(`${what}: is not what the store held at ${revision}`);
    }
  }
}
