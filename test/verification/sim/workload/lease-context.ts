/** The context in which the actions and renewal tasks of a lease client run. */
import type { Random } from '../../../../server/lib/random.ts';
import type { LeaseCall, LeaseOperation } from '../../checkers/lease-operation.ts';
import type { Call, Operation } from '../../checkers/operation.ts';
import type { HeldLeases } from './held-leases.ts';
import type { LeaseMix } from './lease-mix.ts';
import type { Board } from './action-context.ts';

/** The state that all lease clients of a run share. */
export interface LeaseBoard {
  readonly board: Board;
  readonly leases: HeldLeases;
  readonly mix: LeaseMix;
}

export interface LeaseContext extends LeaseBoard {
  readonly client: number;
  readonly random: Random;
  /** True once the client must make no new calls. */
  readonly hasEnded: boolean;
  /** Returns the simulation's real time in ms. */
  now(): number;
  /**
   * Sends a key-value call. Returns undefined if it was not sent, because no member is up or the client has stopped.
   */
  send(call: Call): Promise<Operation | undefined>;
  /** Sends a lease call, or returns undefined if it was not sent. Lease calls may overlap. */
  sendLease(call: LeaseCall): Promise<LeaseOperation | undefined>;
  /** Runs a background task and reports its failure. */
  begin(task: Promise<void>): void;
  pause(ms: number): Promise<void>;
}
