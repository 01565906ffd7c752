/**
 * The fixture for tests of the SDK and its recipes: a `testCluster` of `quorate/testing` that closes when the test ends.
 * Await ordinary requests directly. Anything that waits for a timer needs `cluster.advance` or `cluster.advanceUntil`.
 *
 * @example
 * const { cluster, client, other } = await startWithClients();
 * await client.mutex('m').acquire();
 * cluster.isolate(client);
 * await cluster.advanceUntil(other.mutex('m').acquire());
 */
import { onTestFinished } from 'vitest';
import { type TestCluster, type TestClusterOptions, testCluster } from '../../testing/index.ts';
import { isNightly } from '../harness/seed.ts';

/** Longer than every lease, session and timeout. A simulated hour takes seconds, so only `npm run test:nightly` waits that long. */
export const OUTAGE_MS = isNightly ? 3_600_000 : 400_000;
/** Below the session TTL, so that a call cannot pass a test by waiting for its session to expire. */
const TIME_LIMIT_MS = 30_000;

/**
 * Starts a cluster, by default of one member, in a test or `beforeEach`. Its wall clock equals `cluster.now`, and
 * `advanceUntil` fails after 30 virtual seconds by default.
 */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const cluster = await testCluster({ members: 1, startsAt: new Date(0), stallTimeout: 60_000, ...options });
  onTestFinished(() => cluster.close());
  const advanceUntil = cluster.advanceUntil.bind(cluster);
  cluster.advanceUntil = (work, limit = { timeLimit: TIME_LIMIT_MS }) => advanceUntil(work, limit);
  return cluster;
}

/** Starts a cluster with two clients in the namespace `app/`. `sleep` is a timer in the process of `other`. */
export async function startWithClients(options: TestClusterOptions = {}) {
  const cluster = await startCluster(options);
  const client = await cluster.connect('client', { namespace: 'app/' });
  const other = await cluster.connect('other', { namespace: 'app/' });
  return { cluster, client, other, sleep: cluster.processOf(other).sleep };
}

/** Advances time until `work` settles, and resolves with its error. */
export function errorOf(cluster: TestCluster, work: Promise<unknown>): Promise<unknown> {
  return cluster.advanceUntil(work.catch((error: unknown) => error));
}

/** Advances time until `condition` is true. */
export async function waitFor(
  cluster: TestCluster,
  condition: () => boolean,
  timeLimit = TIME_LIMIT_MS,
): Promise<void> {
  const deadline = cluster.now + timeLimit;
  while (!condition()) {
    if (cluster.now >= deadline) throw new Error(`still false after ${timeLimit} virtual ms: ${condition.toString()}`);
    await cluster.advance(5);
  }
}

export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => (signal.aborted ? resolve() : signal.addEventListener('abort', () => resolve())));
}

export const never = (): Promise<never> => new Promise(() => undefined);
