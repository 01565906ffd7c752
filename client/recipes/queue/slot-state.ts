/** The life of one slot of a consumer, as a state machine. `QueueSlots` stores the states. */
import { assert, InvariantError } from '../../../common/assert.ts';
import type { StoredJob } from '../../../common/recipes/queue.ts';
import type { KeyValue } from '../../wire/key-value.ts';

/** A job that the server has put into a slot. */
export interface Arrival {
  readonly slot: number;
  /** The key of `kv`, which decodes it on every read. */
  readonly key: string;
  readonly kv: KeyValue;
  readonly job: StoredJob;
  readonly arrivedAt: number;
}

/**
 * - `closed`: the server does not fill the slot.
 * - `free`: the server may fill the slot.
 * - `arrived`: the slot has a job that has not started.
 * - `ending`: the consumer stores the outcome of a job, or hands the job back.
 */
type Resting =
  { readonly kind: 'closed' | 'free' } | { readonly kind: 'arrived' | 'ending'; readonly arrival: Arrival };

/**
 * A `running` slot counts toward `concurrency` until the job's function has returned, and then has the state `next`. A
 * function that commits `ackOp` empties its slot earlier, so the slot can be filled or withdrawn while the function runs.
 */
export type SlotState = Resting | { readonly kind: 'running'; readonly arrival: Arrival; readonly next: Resting };

/**
 * - `open`, `close`: the consumer lets the server fill the slot, or has found the slot empty and no longer relies on it.
 * - `arrive`, `remove`: the watch has delivered a new job, or the deletion of the slot's key.
 * - `start`, `handBack`: the consumer takes a job that has not started.
 * - `return`: the job's function no longer counts as running.
 * - `endOpen`, `endClosed`: the attempt is over. It has either requested the next job, or may have left the slot closed.
 */
export type SlotEvent =
  | { readonly kind: 'open' | 'close' | 'remove' }
  | { readonly kind: 'arrive' | 'start' | 'handBack' | 'return' | 'endOpen' | 'endClosed'; readonly arrival: Arrival };

export const CLOSED: Resting = { kind: 'closed' };
const FREE: Resting = { kind: 'free' };

/** Throws if the consumer itself causes an event that `state` does not allow. The cluster's events are valid in any state. */
export function nextState(state: SlotState, event: SlotEvent): SlotState {
  if (state.kind !== 'running') {
    const next = nextResting(state, event);
    return event.kind === 'start' ? { kind: 'running', arrival: event.arrival, next } : next;
  }
  assert(event.kind !== 'start' && event.kind !== 'open', 'a slot was used again while its function runs');
  if (event.kind === 'return' && event.arrival === state.arrival) return state.next;
  return { kind: 'running', arrival: state.arrival, next: nextResting(state.next, event) };
}

/** Returns the state of the slot's key, whether or not a function runs. */
export function restingOf(state: SlotState): Resting {
  return state.kind === 'running' ? state.next : state;
}

function nextResting(state: Resting, event: SlotEvent): Resting {
  switch (event.kind) {
    case 'open':
      assert(state.kind === 'closed', 'a slot was opened twice');
      return FREE;
    case 'close':
      return CLOSED;
    case 'arrive':
      return { kind: 'arrived', arrival: event.arrival };
    // An operator who removes a job leaves its slot closed. The end of a started job decides about its own slot.
    case 'remove':
      return state.kind === 'arrived' ? CLOSED : state;
    // The job can come from a read, which is ahead of the watch or behind it.
    case 'start':
    case 'handBack': {
      const hasLaterJob = state.kind === 'arrived' && state.arrival.kv.modRevision > event.arrival.kv.modRevision;
      return hasLaterJob ? state : { kind: 'ending', arrival: event.arrival };
    }
    case 'return':
      throw new InvariantError('a function has returned that does not run in its slot');
    // The watch can deliver the next job before the response to the acknowledgement arrives.
    case 'endOpen':
    case 'endClosed':
      if (state.kind !== 'ending' || state.arrival !== event.arrival) return state;
      return event.kind === 'endOpen' ? FREE : CLOSED;
  }
}
