/**
 * The liveness check for one member of a healed cluster: writes a new value through it and reads the key through every
 * other member. Failed calls are retried until they succeed.
 */
import type { Call } from '../../checkers/operation.ts';
import type { Target } from '../world/workload-deps.ts';
import { retryUntilServed, type RetryArgs } from './retry.ts';
import type { Values } from './values.ts';

export interface LivenessArgs extends RetryArgs {
  readonly values: Values;
}

export async function checkMemberLiveness(
  target: Target,
  others: readonly Target[],
  args: LivenessArgs,
): Promise<void> {
  const { client, values } = args;
  const key = `p${target.id}`;
  await retryUntilServed(target, args, (): Call => ({ kind: 'put', key, value: values.token(client) }));
  const read: Call = { kind: 'range', key, revision: 0, limit: 0, read: 'linearizable' };
  for (const other of others) await retryUntilServed(other, args, () => read);
}
