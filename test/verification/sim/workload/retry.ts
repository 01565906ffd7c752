/** Retries a call on one member until it succeeds. Used after the faults have ended, when every member must respond. */
import type { Call, Operation } from '../../checkers/operation.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import type { Caller } from './caller.ts';

const TIMEOUT_MS = 2000;
const RETRY_PAUSE_MS = 50;

export interface RetryArgs {
  readonly client: number;
  readonly deps: WorkloadDeps;
  readonly caller: Caller;
  /** Returns true when retrying should stop. */
  readonly isOver: () => boolean;
}

/** Retries until the call succeeds or fails with COMPACTED. Returns undefined if `isOver` becomes true first. */
export async function retryUntilServed(
  target: Target,
  { client, deps, caller, isOver }: RetryArgs,
  make: () => Call,
): Promise<Operation | undefined> {
  while (!isOver()) {
    // The member may have restarted, so look up its current incarnation.
    const now = deps.targets().find(({ id }) => id === target.id) ?? target;
    const operation = await caller.send({ client, target: now, call: make(), timeoutMs: TIMEOUT_MS });
    const { outcome } = operation;
    if (outcome.kind === 'ok' || outcome.code === 'COMPACTED') return operation;
    await new Promise<void>((resolve) => deps.clock.setTimer(resolve, RETRY_PAUSE_MS));
  }
  return undefined;
}
