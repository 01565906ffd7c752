/** Faulty watch streams, each with one kind of bug that the checkers must detect. */
import type { WatchTarget, SimWatchResponse } from '../world/watch-deps.ts';

/** Creates, for one stream, a function that maps each real response to the responses that the client receives. */
export type WatchFault = () => (response: SimWatchResponse) => readonly SimWatchResponse[];

type Batch = Extract<SimWatchResponse, { kind: 'events' }>;

export function faultyWatches(honest: WatchTarget, lie: WatchFault): WatchTarget {
  return {
    open: (listener, streamOptions) => {
      const change = lie();
      const response = (one: SimWatchResponse): void => change(one).forEach((each) => listener.onResponse(each));
      return honest.open({ onResponse: response, onBroken: (why) => listener.onBroken(why) }, streamOptions);
    },
    get watchers() {
      return honest.watchers;
    },
  };
}

/** Builds a fault that applies `change` to every third event batch of a stream. */
const ofBatches =
  (change: (batch: Batch) => readonly SimWatchResponse[]): WatchFault =>
  () => {
    let batches = 0;
    return (response) => {
      if (response.kind !== 'events') return [response];
      batches += 1;
      return batches % 3 === 0 ? change(response) : [response];
    };
  };

export const losesEvents = ofBatches(() => []);

export const repeatsEvents = ofBatches((batch) => [batch, batch]);

export const tellsHalfARevision = ofBatches((batch) => {
  const { events } = batch;
  return events.length < 2 ? [batch] : [{ ...batch, events: events.slice(0, 1) }];
});

export const marksTooEarly = ofBatches((batch) => {
  const { watchId, revision } = batch;
  return [{ kind: 'progress', watchId, revision }, batch];
});

export const mixesValuesUp = ofBatches((batch) => {
  const events = batch.events.map((event) => ({ ...event, kv: { ...event.kv, value: 'nobody wrote this' } }));
  return [{ ...batch, events }];
});

export const forgetsWhatWasBefore = ofBatches((batch) => {
  return [{ ...batch, events: batch.events.map((event) => ({ ...event, prevKv: undefined })) }];
});

export const speaksOfNobody = ofBatches((batch) => [{ ...batch, watchId: 12_345n }]);

export const endsForACompaction = ofBatches(({ watchId, revision }) => [
  { kind: 'canceled', watchId, revision: 0, compactRevision: revision },
]);

export const fallsSilent: WatchFault = () => {
  let said = 0;
  return (response) => {
    said += 1;
    return said < 5 ? [response] : [];
  };
};
