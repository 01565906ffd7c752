/** The context in which the actions of a grant client run. */
import type { Random } from '../../../../server/lib/random.ts';
import type { AcquireRequest } from '../../../../server/state/model/grant-entry.ts';
import type { GrantAnswer, GrantCall, GrantOperation } from '../../checkers/grant-operation.ts';
import type { GrantBoard } from './grant-board.ts';
import type { GrantMix } from './grant-mix.ts';
import type { Values } from './values.ts';

/** The part of an acquire request that an action chooses. The other fields are random. */
export type Want = Pick<AcquireRequest, 'names' | 'mode' | 'weight' | 'capacity' | 'durationMs'>;

export interface GrantContext {
  readonly client: number;
  readonly random: Random;
  readonly mix: GrantMix;
  readonly board: GrantBoard;
  readonly values: Values;
  /** True once the client must make no new calls. */
  readonly hasEnded: boolean;
  /** Builds a complete acquire request, or returns undefined if no lease could be granted. */
  buildRequest(want: Want): Promise<AcquireRequest | undefined>;
  /** Sends a call with retries. Returns the response, or undefined if the call failed or stayed indeterminate. */
  sendWithRetries(call: GrantCall): Promise<GrantAnswer | undefined>;
  /** Sends a call once. Returns undefined if it was not sent, because no member is up or the client has stopped. */
  send(call: GrantCall): Promise<GrantOperation | undefined>;
  /** Pauses for a random hold time. */
  hold(): Promise<void>;
}
