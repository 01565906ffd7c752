/** Corruptions of a watch's output that a buggy client could cause. The checker must detect each one. */
import type { RecordedBatch } from './watched.ts';

type Batch = Extract<RecordedBatch, { readonly kind: 'events' }>;

/** Returns a corrupted copy of the batches, or undefined if the corruption does not apply to them. */
export type Mutation = (received: readonly RecordedBatch[]) => readonly RecordedBatch[] | undefined;

/** Returns the index of the middle one of the matching batches, or -1. */
function placeOf(
  received: readonly RecordedBatch[],
  fits: (one: RecordedBatch, next: RecordedBatch | undefined) => boolean,
): number {
  const places = received.flatMap((one, place) => (fits(one, received[place + 1]) ? [place] : []));
  return places[Math.floor(places.length / 2)] ?? -1;
}

function changed<Kind extends RecordedBatch['kind']>(
  kind: Kind,
  fits: (one: Extract<RecordedBatch, { readonly kind: Kind }>, next: RecordedBatch | undefined) => boolean,
  change: (one: Extract<RecordedBatch, { readonly kind: Kind }>) => readonly RecordedBatch[],
): Mutation {
  type One = Extract<RecordedBatch, { readonly kind: Kind }>;
  return (received) => {
    const place = placeOf(received, (one, next) => one.kind === kind && fits(one as One, next));
    return place < 0 ? undefined : received.flatMap((one, at) => (at === place ? change(one as One) : [one]));
  };
}

const always = (): boolean => true;
/** Whether the batch must be delivered. A compaction may drop the batch directly before a `resync`. */
const isRequired = (_: Batch, next: RecordedBatch | undefined): boolean => next?.kind !== 'resync';
const isMultiple = ({ events }: Batch): boolean => events.length > 1;
/** Whether the batch's last revision has more than one event. */
const isTxn = ({ events }: Batch): boolean => events.at(-1)?.kv.modRevision === events.at(-2)?.kv.modRevision;

const swapped: Mutation = (received) => {
  const at = placeOf(received, (one, next) => one.kind === 'events' && next?.kind === 'events');
  if (at < 0) return undefined;
  return [
    ...received.slice(0, at),
    ...received.slice(at + 1, at + 2),
    ...received.slice(at, at + 1),
    ...received.slice(at + 2),
  ];
};

export const mutations: Readonly<Record<string, Mutation>> = {
  'a batch is lost': changed('events', isRequired, () => []),
  'a batch is duplicated': changed('events', always, (batch) => [batch, batch]),
  'two batches are swapped': swapped,
  'the first event of a batch is lost': changed('events', isMultiple, (batch) => [
    { ...batch, events: batch.events.slice(1) },
  ]),
  'the last event of a batch is lost': changed('events', isMultiple, (batch) => [
    { ...batch, events: batch.events.slice(0, -1) },
  ]),
  'an event is duplicated': changed('events', always, (batch) => [
    { ...batch, events: [...batch.events, ...batch.events.slice(-1)] },
  ]),
  'the events of a batch are reversed': changed('events', isMultiple, (batch) => [
    { ...batch, events: batch.events.toReversed() },
  ]),
  'a revision is split in two': changed('events', isTxn, (batch) => [
    { ...batch, events: batch.events.slice(0, -1) },
    { ...batch, events: batch.events.slice(-1) },
  ]),
  'the revision of a batch is too high': changed('events', always, (batch) => [
    { ...batch, revision: batch.revision + 200 },
  ]),
  'an event of another key': changed('events', always, (batch) => [
    { ...batch, events: batch.events.map((event) => ({ ...event, kv: { ...event.kv, key: 'elsewhere' } })) },
  ]),
  'a wrong value': changed(
    'events',
    ({ events }) => events[0]?.type === 'put',
    (batch) => [{ ...batch, events: batch.events.map((event) => ({ ...event, kv: { ...event.kv, value: 'else' } })) }],
  ),
  'an update reported as a creation': changed(
    'events',
    ({ events }) => events.some(({ kv }) => kv.version > 1),
    (batch) => [
      {
        ...batch,
        events: batch.events.map((event) => ({ ...event, kv: { ...event.kv, createRevision: event.kv.modRevision } })),
      },
    ],
  ),
  'a wrong prevKv': changed(
    'events',
    ({ events }) => events.some(({ prevKv }) => prevKv !== undefined),
    (batch) => [
      {
        ...batch,
        events: batch.events.map(({ prevKv, ...event }) => ({
          ...event,
          prevKv: prevKv === undefined ? undefined : { ...prevKv, version: prevKv.version + 1 },
        })),
      },
    ],
  ),
  'the synced revision is too high': changed('synced', always, (mark) => [
    { ...mark, revision: mark.revision + 1_000 },
  ]),
  'a synced batch between events': changed('events', always, (batch) => [
    batch,
    { kind: 'synced', revision: batch.revision, compactedRevision: batch.compactedRevision },
  ]),
  'a key of the snapshot is lost': changed('initial', always, (state) => [
    { ...state, entries: state.entries.slice(1) },
  ]),
  'a key of the snapshot is stale': changed('initial', always, (state) => [
    { ...state, entries: state.entries.map((entry) => ({ ...entry, version: entry.version + 1 })) },
  ]),
  'a compaction is not reported': changed('resync', always, () => []),
  'a resync without a compaction': changed('events', always, (batch) => [
    batch,
    { kind: 'resync', revision: batch.revision + 1_000, compactedRevision: batch.compactedRevision },
  ]),
  'the last batch is lost': (received) => received.slice(0, -1),
};
