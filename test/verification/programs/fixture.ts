/** The parts of hand-written plans, and the product without deliberate bugs. */
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import {
  extendLock,
  isLockLost,
  isQuorateError,
  put,
  releaseLock,
  reportProgress,
  RetryAfterError,
  whenHeld,
  workSet,
} from '../../../client/index.ts';
import { fenced } from '../../../client/integrations/fence/index.ts';
import { testCluster } from '../../../testing/index.ts';
import type { Behavior, Fault, Options, Plan, Recipe } from './plan.ts';
import type { Product } from './product.ts';

export const correct: Product = {
  version: '1.0.0',
  testCluster,
  extendLock,
  releaseLock,
  fenced,
  isLockLost,
  isQuorateError,
  RetryAfterError,
  put,
  reportProgress,
  whenHeld,
  workSet,
  LeaseDefinition,
};

export const STALLS: Options = { progressTimeout: 3_000 };
export const ABORT: Fault = { kind: 'abort', at: 1_000, ms: 10_000, target: 0 };
export const CLOSE: Fault = { kind: 'close', at: 3_000, ms: 5_000, target: 0, omitsTimeout: true };
export const BLOCK: Fault = { kind: 'block', at: 0, ms: 6_000, target: 0 };

export function planOf(
  recipe: Recipe,
  behavior: Partial<Behavior> = {},
  options: Options = {},
  ...faults: Fault[]
): Plan {
  return {
    seed: 1,
    members: 1,
    processes: 2,
    faults,
    services: [{ name: 's0', recipe, options, behaviors: [{ ms: 4_000, ...behavior }] }],
  };
}
