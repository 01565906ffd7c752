/** The events that a member can receive. */
import { describeMessage } from '../../../server/raft/describe.ts';
import type { ConfChange } from '../../../../server/raft/membership.ts';
import type { Message } from '../../../../server/raft/types.ts';

export type LivingInput =
  /** A forced campaign skips the pre-vote and ignores a live leader. */
  | { readonly kind: 'campaign'; readonly isForced: boolean }
  | { readonly kind: 'propose'; readonly data: Uint8Array }
  | { readonly kind: 'change'; readonly change: ConfChange }
  /** With `isLate`, an election timeout without contact from the leader elapses before the delivery. */
  | { readonly kind: 'deliver'; readonly message: Message; readonly isLate: boolean }
  /** The oldest pending write batch becomes durable. */
  | { readonly kind: 'save' };

/** The process crashes, loses all unsynced writes, and restarts. */
export interface Crash {
  readonly kind: 'crash';
}

export type Input = LivingInput | Crash;

export function describeInput(input: Input): string {
  switch (input.kind) {
    case 'campaign':
      return input.isForced ? 'starts an election without a pre-vote' : 'starts an election';
    case 'propose':
      return `is asked to propose "${String.fromCharCode(...input.data)}"`;
    case 'change':
      return `is asked to ${input.change.kind} ${input.change.id}`;
    case 'deliver':
      return `${input.isLate ? 'heard nothing for an election timeout, and ' : ''}receives ${describeMessage(input.message)}`;
    case 'save':
      return 'has its oldest save on disk';
    case 'crash':
      return 'crashes, loses what was not synced, and starts again';
  }
}
