/**
 * Checks what watchers received against the full event history. It covers etcd's watch guarantees (ordered, unique,
 * reliable, atomic, resumable, bookmarkable), filters, `prevKv`, create revisions, and the order of control responses.
 */
import type { Event, KeyValue } from '../../../server/state/model/result.ts';
import type { WatchSpec } from '../../../server/watch/watch-output.ts';
import type { WatchHistory, WatchProperty, WatchRecord, RecordedResponse, WatchViolation } from './watch-record.ts';

/** Returns the violations of all records. */
export function checkWatches(history: WatchHistory, records: readonly WatchRecord[]): readonly WatchViolation[] {
  const index = new HistoryIndex(history);
  return records.flatMap((record) => new RecordCheck(index, record).run());
}

/** Returns whether the key is in the watched range. */
export function isWatched(spec: Pick<WatchSpec, 'key' | 'rangeEnd'>, key: string): boolean {
  if (spec.rangeEnd === '') return key === spec.key;
  return key >= spec.key && (spec.rangeEnd === '\0' || key < spec.rangeEnd);
}

export function wantsEvent(spec: WatchSpec, event: Event): boolean {
  return isWatched(spec, event.kv.key) && !(event.type === 'put' ? spec.noPut : spec.noDelete);
}

class HistoryIndex {
  readonly events: readonly Event[];
  readonly compactedRevision: number;
  readonly #byPlace = new Map<string, Event>();
  /** For each event, the key-value before the event's whole revision. */
  readonly #before = new Map<string, KeyValue | undefined>();

  constructor({ events, compactedRevision }: WatchHistory) {
    this.events = events;
    this.compactedRevision = compactedRevision;
    const live = new Map<string, KeyValue>();
    let ofRevision: readonly Event[] = [];
    const settle = (): void => {
      for (const { type, kv } of ofRevision) {
        if (type === 'put') live.set(kv.key, kv);
        else live.delete(kv.key);
      }
    };
    for (const event of events) {
      if (ofRevision[0]?.revision.main !== event.revision.main) {
        settle();
        ofRevision = [];
      }
      ofRevision = [...ofRevision, event];
      this.#byPlace.set(placeOf(event), event);
      this.#before.set(placeOf(event), live.get(event.kv.key));
    }
  }

  at(event: Event): Event | undefined {
    return this.#byPlace.get(placeOf(event));
  }

  before(event: Event): KeyValue | undefined {
    const isCreation = event.type === 'put' && event.kv.createRevision === event.revision.main;
    return isCreation ? undefined : this.#before.get(placeOf(event));
  }
}

class RecordCheck {
  readonly #index: HistoryIndex;
  readonly #record: WatchRecord;
  readonly #violations: WatchViolation[] = [];
  readonly #expected: readonly Event[];
  readonly #expectedPlaces: ReadonlyMap<string, number>;
  /** The number of expected events that the watcher has received or skipped. */
  #received = 0;
  readonly #seen = new Set<string>();
  /** The revision up to which the server has declared all events delivered. */
  #bookmark = 0;
  /** The compacted revision at the time when the client received the current response. */
  #compactedRevision: number;
  #last: Event | undefined;
  #fragment: readonly Event[] = [];
  #isCreated = false;
  #isCanceled = false;

  constructor(index: HistoryIndex, record: WatchRecord) {
    this.#index = index;
    this.#record = record;
    this.#compactedRevision = index.compactedRevision;
    const from = firstRevision(record);
    this.#expected = index.events.filter((event) => event.revision.main >= from && wantsEvent(record.spec, event));
    this.#expectedPlaces = new Map(this.#expected.map((event, place) => [placeOf(event), place]));
  }

  run(): readonly WatchViolation[] {
    for (const responses of this.#record.responses) this.#take(responses);
    const { demandedUpTo, isCut = false } = this.#record;
    if (demandedUpTo !== undefined && !this.#isCanceled) this.#demand(demandedUpTo, 'reliable', 'at the end');
    if (this.#fragment.length > 0 && !isCut) this.#violated('atomic', 'the last fragment never came');
    return this.#violations;
  }

  #take(responses: RecordedResponse): void {
    this.#compactedRevision = responses.compactedRevision ?? this.#index.compactedRevision;
    if (this.#isCanceled) this.#violated('protocol', `${responses.kind} after the watcher was canceled`);
    if (!this.#isCreated && responses.kind !== 'created')
      this.#violated('protocol', `${responses.kind} before it was created`);
    switch (responses.kind) {
      case 'created':
        if (this.#isCreated) this.#violated('protocol', 'created twice');
        this.#isCreated = true;
        this.#mark(responses.revision);
        return;
      case 'events':
        this.#takeEvents(responses);
        return;
      case 'progress':
        if (responses.revision < this.#record.spec.startRevision) {
          this.#violated('bookmarkable', `progress at ${responses.revision}, before the start`);
        }
        if (this.#fragment.length > 0) this.#violated('atomic', 'progress between two fragments');
        this.#mark(responses.revision);
        return;
      case 'canceled':
        this.#isCanceled = true;
        // Clients discard the fragments of a response that a cancellation interrupts.
        this.#fragment = [];
        this.#takeCanceled(responses.compactRevision);
        return;
    }
  }

  #takeCanceled(compactRevision: number): void {
    if (compactRevision === 0) return;
    const isKnown = compactRevision <= this.#compactedRevision;
    if (!isKnown) this.#violated('protocol', `canceled as compacted at ${compactRevision}, which is not compacted`);
    // A watch from revision 1 is confirmed with that revision, but still starts there, as in etcd.
    const next = Math.max(firstRevision(this.#record), this.#bookmark > 1 ? this.#bookmark + 1 : 0);
    if (next >= compactRevision) {
      this.#violated('reliable', `canceled as compacted at ${compactRevision}, and ${next} is what it needs`);
    }
  }

  #takeEvents(responses: Extract<RecordedResponse, { kind: 'events' }>): void {
    const { events, revision, isFragment = false } = responses;
    if (events.length === 0) this.#violated('protocol', `a batch without events at ${revision}`);
    for (const event of events) this.#takeEvent(event);
    this.#fragment = [...this.#fragment, ...events];
    if (isFragment) {
      if (!this.#record.spec.fragment) this.#violated('atomic', `a fragment at ${revision} that was not requested`);
      return;
    }
    this.#fragment = [];
    this.#checkWhole(revision);
    this.#mark(revision);
  }

  #takeEvent(event: Event): void {
    const place = placeOf(event);
    const { spec } = this.#record;
    const original = this.#index.at(event);
    if (original === undefined || !isSameEvent(original, event)) {
      this.#violated(isCreationMixedUp(original, event) ? 'isCreate' : 'reliable', `${place} is not what happened`);
    }
    if (!wantsEvent(spec, event)) this.#violated('filtered', `${place} of ${JSON.stringify(event.kv.key)}`);
    if (this.#seen.has(place)) this.#violated('unique', `${place} a second time`);
    else if (this.#last !== undefined && !isBefore(this.#last, event)) {
      this.#violated('ordered', `${place} after ${placeOf(this.#last)}`);
    } else if (event.revision.main <= this.#bookmark) {
      this.#violated('bookmarkable', `${place} after progress up to ${this.#bookmark}`);
    }
    if (event.revision.main < firstRevision(this.#record)) this.#violated('resumable', `${place} is before the start`);
    this.#checkPrevKv(event);
    this.#advanceTo(place);
    this.#seen.add(place);
    this.#last = event;
  }

  #advanceTo(place: string): void {
    const at = this.#expectedPlaces.get(place);
    if (at === undefined || at < this.#received) return;
    const missed = this.#expected[this.#received];
    if (at > this.#received && missed !== undefined) {
      const property = this.#received === 0 ? 'resumable' : 'reliable';
      this.#violated(property, `${placeOf(missed)} is missing before ${place}`);
    }
    this.#received = at + 1;
  }

  #checkPrevKv(event: Event): void {
    const place = placeOf(event);
    if (!this.#record.spec.prevKv) return;
    const prevKv = event.prevKv;
    const before = this.#index.before(event);
    const mayLack = before === undefined || event.revision.main - 1 < this.#compactedRevision;
    if (prevKv === undefined ? !mayLack : before === undefined || !isSameKeyValue(prevKv, before)) {
      this.#violated('prevKv', `${place} shows ${prevKv?.modRevision ?? 'nothing'}, was ${before?.modRevision ?? '-'}`);
    }
  }

  /** Checks atomicity: a batch must not end in the middle of a revision. */
  #checkWhole(revision: number): void {
    const next = this.#expected[this.#received];
    if (next !== undefined && next.revision.main === this.#last?.revision.main) {
      this.#violated('atomic', `a batch ends at ${revision} before ${placeOf(next)}`);
    }
  }

  #mark(revision: number): void {
    if (revision < this.#bookmark) this.#violated('bookmarkable', `${revision} after ${this.#bookmark}`);
    this.#demand(revision, 'bookmarkable', `before progress up to ${revision}`);
    this.#bookmark = Math.max(this.#bookmark, revision);
  }

  #demand(upTo: number, property: WatchProperty, when: string): void {
    const next = this.#expected[this.#received];
    if (next !== undefined && next.revision.main <= upTo) {
      this.#violated(property, `${placeOf(next)} was not delivered ${when}`);
    }
  }

  #violated(property: WatchProperty, detail: string): void {
    this.#violations.push({ property, watcher: this.#record.name, detail });
  }
}

/** Returns the watch's start revision or, if it has none, the revision after the one in its `created` response. */
function firstRevision({ spec, responses }: WatchRecord): number {
  if (spec.startRevision > 0) return spec.startRevision;
  const created = responses.find((one) => one.kind === 'created');
  return (created?.revision ?? 0) + 1;
}

function placeOf({ revision }: Event): string {
  return `${revision.main}.${revision.sub}`;
}

function isBefore(a: Event, b: Event): boolean {
  return a.revision.main < b.revision.main || (a.revision.main === b.revision.main && a.revision.sub < b.revision.sub);
}

function isSameEvent(a: Event, b: Event): boolean {
  return a.type === b.type && a.cause === b.cause && isSameKeyValue(a.kv, b.kv);
}

function isSameKeyValue(a: KeyValue, b: KeyValue): boolean {
  const isSamePlace = a.key === b.key && a.modRevision === b.modRevision && a.createRevision === b.createRevision;
  return isSamePlace && a.value === b.value && a.version === b.version && a.lease === b.lease;
}

function isCreationMixedUp(original: Event | undefined, event: Event): boolean {
  return original?.kv.key === event.kv.key && original.kv.createRevision !== event.kv.createRevision;
}
