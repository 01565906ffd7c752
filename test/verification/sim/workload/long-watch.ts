/**
 * A watch as its client sees it, resumed across streams and members. The part on each stream (a stretch) is recorded
 * and checked separately, and so is their concatenation.
 */
import type { WatchSpec } from '../../../../server/member/member.ts';
import type { Event } from '../../../../server/state/model/result.ts';
import type { WatchHistory, WatchRecord, RecordedResponse } from '../../checkers/watch-record.ts';
import { wantsEvent } from '../../checkers/watch-checker.ts';
import { UNKNOWN_SUB, type SimWatchResponse } from '../world/watch-deps.ts';

interface Stretch {
  readonly name: string;
  readonly spec: WatchSpec;
  readonly responses: RecordedResponse[];
  isCut: boolean;
}

export class LongWatch {
  readonly name: string;
  readonly spec: WatchSpec;
  /**
   * If true, the watch resumes after its last event, like etcd's Go client. Otherwise it uses every reported revision.
   */
  readonly #isByEvents: boolean;
  readonly #stretches: Stretch[] = [];
  readonly #whole: RecordedResponse[] = [];
  /** The events of a batch whose last fragment has not arrived. */
  #fragments: readonly Event[] = [];
  /** The revision to resume from. 0 means that the watch is not yet created and starts at the current revision. */
  #next: number;
  #isAsked = false;
  #isCreated = false;
  #isOver = false;
  /** True once the client has sent a cancel request. */
  isCanceling = false;

  constructor(name: string, spec: WatchSpec, isByEvents: boolean) {
    this.name = name;
    this.spec = spec;
    this.#isByEvents = isByEvents;
    this.#next = spec.startRevision;
  }

  /** True once the current stream has confirmed the watch's creation. */
  get isCreated(): boolean {
    return this.#isCreated;
  }
  get isOver(): boolean {
    return this.#isOver;
  }
  get stretches(): number {
    return this.#stretches.length;
  }
  /** The start revision requested on the current stream. */
  get startsAt(): number {
    return this.#stretches.at(-1)?.spec.startRevision ?? 0;
  }
  /** The revision to resume from. */
  get next(): number {
    return this.#next;
  }

  /** Starts a new stretch on a stream to `member`, and returns the create request for it. */
  begin(member: bigint): WatchSpec {
    const spec = { ...this.spec, startRevision: this.#next };
    const name = `${this.name} on m${member} from ${this.#next}`;
    this.#stretches.push({ name, spec, responses: [], isCut: false });
    this.#isAsked = true;
    return spec;
  }

  take(response: Exclude<SimWatchResponse, { readonly kind: 'refused' }>, compactedRevision: number): void {
    const responses: RecordedResponse = { ...response, compactedRevision };
    this.#stretches.at(-1)?.responses.push(responses);
    switch (response.kind) {
      case 'created':
        this.#isCreated = true;
        if (!this.#whole.some(({ kind }) => kind === 'created')) this.#whole.push(responses);
        if (this.spec.startRevision === 0 && this.#next === 0) this.#next = response.revision + 1;
        else this.#goOnAfter(response.revision);
        return;
      case 'events':
        this.#takeEvents(response, compactedRevision);
        return;
      case 'progress':
        // A watch that resumes after its last event may later receive a lower progress revision.
        if (!this.#isByEvents) this.#whole.push(responses);
        this.#goOnAfter(response.revision);
        return;
      case 'canceled':
        this.#isOver = true;
    }
  }

  /** Records that the stream broke or was closed. */
  cut(): void {
    const last = this.#stretches.at(-1);
    if (last !== undefined && this.#isAsked) last.isCut = true;
    this.#isAsked = false;
    this.#isCreated = false;
    this.#fragments = [];
    if (this.isCanceling) this.#isOver = true;
  }

  /** Marks the watch as finished, so that no more events are expected. */
  end(): void {
    this.#isOver = true;
  }

  /** Returns whether the watch has received all matching events up to `revision`. */
  hasAll({ events }: WatchHistory, revision: number): boolean {
    if (!this.#isCreated) return false;
    const last = events.findLast((event) => event.revision.main <= revision && wantsEvent(this.spec, event));
    return last === undefined || last.revision.main < this.#next;
  }

  /** Returns the records for the watch checker. An active watch must have received all events up to `demandedUpTo`. */
  records(demandedUpTo: number): readonly WatchRecord[] {
    const isDemanded = !this.#isOver && this.#isCreated;
    const demand = isDemanded ? { demandedUpTo } : {};
    const records = this.#stretches.map(({ name, spec, responses, isCut }, place): WatchRecord => {
      return { name, spec, responses, isCut, ...(place === this.#stretches.length - 1 ? demand : {}) };
    });
    if (records.length < 2) return records;
    return [...records, { name: `${this.name} as a whole`, spec: this.spec, responses: this.#whole, ...demand }];
  }

  #takeEvents(response: Extract<SimWatchResponse, { kind: 'events' }>, compactedRevision: number): void {
    const events = [...this.#fragments, ...response.events];
    this.#fragments = response.isFragment ? events : [];
    if (response.isFragment) return;
    this.#whole.push({ kind: 'events', revision: response.revision, events, compactedRevision });
    const last = events.at(-1)?.revision.main ?? 0;
    this.#next = Math.max(this.#next, last + 1);
    this.#goOnAfter(response.revision);
  }

  #goOnAfter(revision: number): void {
    if (!this.#isByEvents) this.#next = Math.max(this.#next, revision + 1);
  }
}

/** Restores the sub-revisions of events from the history, because the wire format does not carry them. */
export function withPlaces(record: WatchRecord, places: ReadonlyMap<string, Event>): WatchRecord {
  const placed = (event: Event): Event => {
    if (event.revision.sub !== UNKNOWN_SUB) return event;
    const revision = places.get(placeName(event))?.revision;
    return revision === undefined ? event : { ...event, revision };
  };
  const responses = record.responses.map((one): RecordedResponse => {
    return one.kind === 'events' ? { ...one, events: one.events.map(placed) } : one;
  });
  return { ...record, responses };
}

/** Identifies an event without its sub-revision. A revision puts a key at most once and deletes it at most once. */
export function placeName({ type, kv, revision }: Event): string {
  return `${revision.main} ${type} ${kv.key}`;
}
