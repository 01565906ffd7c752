/**
 * The liveness check for one member of a healed cluster: writes a new value through it and reads the key through every
 * other member. Failed calls are retried until they succeed.
 */
import type { Call } from '../../checkers/operation.js';
import type { Target } from '../world/workload-ports.js';
import { retryUntilServed, type RetryParts } from './retry.js';
import type { Values } from './values.js';

export interface LivenessParts extends RetryParts {
  readonly values: Values;
}

export async function checkMemberLiveness(
  target: Target,
  others: readonly Target[],
  parts: LivenessParts,
): Promise<void> {
  const { client, values } = parts;
  const key = `p${target.id}`;
  await retryUntilServed(target, parts, (): Call => ({ kind: 'put', key, value: values.token(client) }));
  const read: Call = { kind: 'range', key, revision: 0, limit: 0, read: 'linearizable' };
  for (const other of others) await retryUntilServed(other, parts, () => read);
}
