/** The context in which the actions of a key-value client run. */
import type { Random } from '../../../../server/lib/random.ts';
import type { AppendRecord } from '../../checkers/append-op.ts';
import type { Call, Operation, Outcome } from '../../checkers/operation.ts';
import type { Keys } from './keys.ts';
import type { Mix } from './mix.ts';
import type { RevisionGaps } from './revision-gaps.ts';
import type { Sightings } from './sightings.ts';
import type { Tally } from './tally.ts';
import type { Values } from './values.ts';

/** The state that all clients of a run share. */
export interface Board {
  readonly mix: Mix;
  readonly keys: Keys;
  readonly values: Values;
  readonly sightings: Sightings;
  readonly gaps: RevisionGaps;
  readonly tally: Tally;
  readonly appends: AppendRecord[];
  /** Returns the revision that each of the run's watchers would resume from. */
  readonly watchPositions: () => readonly number[];
}

export interface ActionContext extends Board {
  readonly client: number;
  readonly random: Random;
  /** Sends a call once. Returns undefined if it was not sent, because no member is up or the client has stopped. */
  send(call: Call, options?: { readonly isPhysical?: boolean }): Promise<Operation | undefined>;
  /** Sends a call, and retries definite failures a few times. `make` builds a new call for each try. */
  sendWithRetries(make: () => Call): Promise<Operation | undefined>;
}

export type Action = (context: ActionContext) => Promise<unknown>;

export function fresh({ client, random, values }: ActionContext, payload = ''): string {
  return values.fresh(client, random, payload);
}

export function succeeded(operation: Operation | undefined): boolean {
  return (
    operation?.outcome.kind === 'ok' && operation.outcome.answer.kind === 'txn' && operation.outcome.answer.succeeded
  );
}

/** Returns the results of a completed transaction, or an empty array for any other operation. */
export function txnResults(operation: Operation | undefined): Extract<Okay['answer'], { kind: 'txn' }>['results'] {
  return operation?.outcome.kind === 'ok' && operation.outcome.answer.kind === 'txn'
    ? operation.outcome.answer.results
    : [];
}

type Okay = Extract<Outcome, { kind: 'ok' }>;
