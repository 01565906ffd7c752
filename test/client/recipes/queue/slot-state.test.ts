import { expect, it } from 'vitest';
import {
  type Arrival,
  CLOSED,
  nextState,
  type SlotEvent,
  type SlotState,
} from '../../../../client/recipes/queue/slot-state.ts';

const ARRIVALS = [0, 1, 2].map((modRevision) => ({ kv: { modRevision } }) as Arrival);

/** Applies events such as `start:1`, whose number is the revision of the job, to a closed slot. */
function after(events: string): string {
  let state: SlotState = CLOSED;
  for (const [kind, revision] of events.split(' ').map((event) => event.split(':')))
    state = nextState(state, { kind, arrival: ARRIVALS[Number(revision)] } as SlotEvent);
  return format(state);
}

function format(state: SlotState): string {
  const own = 'arrival' in state ? `${state.kind}:${state.arrival.kv.modRevision}` : state.kind;
  return state.kind === 'running' ? `${own} ${format(state.next)}` : own;
}

it.each([
  ['open arrive:1 start:1', 'running:1 ending:1'],
  ['open arrive:1 start:1 return:1 remove', 'ending:1'],
  ['open arrive:1 start:1 return:1 endOpen:1', 'free'],
  ['open arrive:1 start:1 return:1 endClosed:1', 'closed'],
  ['open arrive:1 start:1 return:1 arrive:2 endClosed:1', 'arrived:2'],
  ['open arrive:1 start:1 return:1 arrive:2 start:2 endClosed:1', 'running:2 ending:2'],
  ['open arrive:1 start:1 arrive:2', 'running:1 arrived:2'],
  ['open arrive:1 start:1 arrive:2 handBack:2 endClosed:2', 'running:1 closed'],
  ['open arrive:1 start:1 close return:1 endOpen:1', 'closed'],
  ['open arrive:1 remove', 'closed'],
  ['open handBack:1', 'ending:1'],
  ['open arrive:2 handBack:1 endClosed:1', 'arrived:2'],
])('a slot after "%s" is "%s"', (events, state) => {
  expect(after(events)).toBe(state);
});

it.each([
  ['open open', 'opened twice'],
  ['open start:1 close open', 'while its function runs'],
  ['open start:1 arrive:2 start:2', 'while its function runs'],
  ['open start:1 return:2', 'does not run'],
  ['open start:1 return:1 return:1', 'does not run'],
])('a slot refuses "%s"', (events, message) => {
  expect(() => after(events)).toThrow(message);
});
