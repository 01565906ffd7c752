/** The public API of `quorate/testing`: a deterministic cluster with faults, for the tests of an application. */
import { invalid } from '../client/core/numbers.ts';
import type { ExploreOptions, ExploreReport, TestCluster, TestClusterOptions, TrackCallsOptions } from './api.ts';
import { VirtualCluster } from './cluster.ts';
import { runSeeds } from './explore.ts';

export type * from './api.ts';
export { ScenarioError, TestClusterError } from './errors.ts';

/**
 * Starts a cluster inside this process, without ports or files, and resolves when it has a leader.
 *
 * @throws INVALID_ARGUMENT for an unknown or invalid option.
 * @example
 * ```ts
 * await using cluster = await testCluster({ members: 3, seed: 7 });
 * const [a, b] = [await cluster.connect('a'), await cluster.connect('b')];
 * await a.mutex('billing').acquire();
 * cluster.kill(a);
 * await cluster.advanceUntil(b.mutex('billing').acquire()); // the lock expires after 10 virtual seconds
 * ```
 */
export function testCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  return VirtualCluster.start(options);
}

/**
 * Wraps a real dependency, such as a query builder, an `ioredis` client or `fetch`. Each query, promise or Node.js callback takes
 * one virtual millisecond, and is a fault point of `explore`. The objects that calls return, and the connections that
 * they pass to a callback, are wrapped too. A killed instance loses its transactions and its pooled connections.
 *
 * @throws INVALID_ARGUMENT if `dependency` is no object or function, or is frozen.
 * @example
 * ```ts
 * const db = trackCalls(cluster, pool);
 * await db.query('TRUNCATE payouts');
 * for (const name of ['a', 'b']) cluster.spawn(name, (client) => runPayouts(client, db));
 * ```
 */
export function trackCalls<Dependency extends object>(
  cluster: TestCluster,
  dependency: Dependency,
  options: TrackCallsOptions<Dependency> = {},
): Dependency {
  if (cluster instanceof VirtualCluster) return cluster.trackCalls(dependency, options);
  throw invalid('the first argument of trackCalls must be a test cluster', typeof cluster);
}

/**
 * Replaces an instance from `spawn`: sends it SIGTERM, and kills it after the `gracePeriod`. The successor starts when the
 * instance has closed its client or ended. With `overlap`, it starts now, and SIGTERM follows after that time. Only an
 * instance with `virtualGlobals` can listen for the signal.
 *
 * @throws INVALID_ARGUMENT if `name` is no instance, or is already being deployed.
 */
export function deploy(cluster: TestCluster, name: string, options: { readonly overlap?: number } = {}): void {
  if (cluster instanceof VirtualCluster) return cluster.deploy(name, options);
  throw invalid('the first argument of deploy must be a test cluster', typeof cluster);
}

/**
 * Runs `scenario` once per seed, each time on a new cluster with random faults. Virtual time advances by itself until
 * the scenario ends. The faults end when the scenario calls `cluster.recover()`.
 *
 * @returns How many faults hit and how many locks changed hands, with warnings if the runs tested too little.
 * @throws ScenarioError, with the seed and the shrunk timeline, for the first seed on which the scenario or an instance throws,
 * or an assertion fails in a callback whose errors the SDK catches.
 * @throws TestClusterError with the code UNTESTED if no seed tested anything, unless `faults` is empty or `replay` is given.
 * @example
 * ```ts
 * await explore({ seeds: 100, virtualGlobals: true }, async (cluster) => {
 *   for (const name of ['a', 'b']) cluster.spawn(name, (client) => runWorker(client));
 *   await cluster.advance(60_000);
 *   await cluster.recover();
 *   assertNoJobRanTwice();
 * });
 * ```
 */
export function explore<Result extends ExploreReport | void = ExploreReport>(
  options: ExploreOptions,
  scenario: (cluster: TestCluster) => unknown,
): Promise<Result>;
/** The signature for `ReturnType`. The first one also fits where `Promise<void>` is expected, as in `node:test`. */
export function explore(options: ExploreOptions, scenario: (cluster: TestCluster) => unknown): Promise<ExploreReport>;
export function explore(options: ExploreOptions, scenario: (cluster: TestCluster) => unknown): Promise<ExploreReport> {
  return runSeeds(options, scenario);
}
