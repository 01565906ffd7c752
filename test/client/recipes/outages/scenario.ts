/** Runs a set of recipes through one outage of a shared cluster, on virtual time. */
import type { Client } from '../../../../client/index.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { startCluster } from '../../fixture.ts';

export const TTL_MS = 10_000;

/** Each function starts an outage, and returns the function that ends it. */
const FAULTS = {
  'a restart of all members'(cluster: TestCluster) {
    for (const member of cluster.members) cluster.kill(member);
    return () => cluster.members.forEach((member) => cluster.restart(member));
  },
  'a lost quorum'(cluster: TestCluster) {
    const followers = cluster.members.filter((member) => member !== cluster.leader);
    for (const member of followers) cluster.kill(member);
    return () => followers.forEach((member) => cluster.restart(member));
  },
  'a broken path': (cluster: TestCluster) => cluster.partition(cluster.members),
};

/** The orders in which the clients return. In the last one, `a` stays cut off. */
const ORDERS = [
  ['caller', 'a', 'b', 'c'],
  ['c', 'b', 'a', 'caller'],
  ['b', 'caller', 'c'],
] as const;

export interface Row {
  readonly fault: keyof typeof FAULTS;
  readonly ms: number;
  readonly order: readonly string[];
}

export interface Instance {
  readonly name: string;
  readonly client: Client;
  readonly returns: boolean;
  readonly sleep: (ms: number) => Promise<void>;
  /** Runs `work` in the background. Its rejection fails the test. */
  readonly keep: (work: Promise<unknown>) => void;
}

export interface Scenario extends Row {
  readonly cluster: TestCluster;
  /** The instances `a`, `b` and `c`. */
  readonly workers: readonly [Instance, Instance, Instance];
  /** The workers that return, in that order. */
  readonly returning: readonly Instance[];
  /** An instance without a lease, which always returns. */
  readonly caller: Instance;
  /** Resolves just after the start of the outage. */
  readonly began: Promise<void>;
  /** Resolves when the last client can reach the members again. */
  readonly ended: Promise<void>;
}

/** Starts a recipe before the outage, and returns the check that runs after the recovery. */
export type Recipe = (scenario: Scenario) => Promise<() => unknown>;

export const ROWS: readonly Row[] = [5_000, 30_000, 600_000].flatMap((ms) =>
  (Object.keys(FAULTS) as Row['fault'][]).flatMap((fault) => ORDERS.map((order) => ({ fault, ms, order }))),
);

/** A row takes seconds of CPU time, so the gate runs each fault and each order once. */
export const GATE_ROWS: readonly Row[] = [
  { fault: 'a lost quorum', ms: 5_000, order: ORDERS[1] },
  { fault: 'a restart of all members', ms: 30_000, order: ORDERS[2] },
  { fault: 'a broken path', ms: 30_000, order: ORDERS[0] },
];

/** Returns the violated rules. */
export async function runOutage(row: Row, recipes: Readonly<Record<string, Recipe>>): Promise<readonly string[]> {
  const cluster = await startCluster({ members: 3 });
  const connect = async (name: string): Promise<Instance> => {
    const client = await cluster.connect(name);
    const keep = (work: Promise<unknown>): void => void work.catch((error: unknown) => failures.push([name, error]));
    return { name, client, keep, returns: row.order.includes(name), sleep: cluster.processOf(client).sleep };
  };
  const failures: [string, unknown][] = [];
  const workers = [await connect('a'), await connect('b'), await connect('c')] as const;
  const caller = await connect('caller');
  const returning = row.order.flatMap((name) => workers.filter((worker) => worker.name === name));
  const [began, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const scenario = { ...row, cluster, workers, returning, caller, began: began.promise, ended: ended.promise };
  const starts = Object.entries(recipes).map(async ([name, start]) => ({ name, check: await start(scenario) }));
  const checks = await cluster.advanceUntil(Promise.all(starts));
  await cluster.advance(TTL_MS);

  const endFault = FAULTS[row.fault](cluster);
  began.resolve();
  await cluster.advance(row.ms);
  const heal = new Map([...workers, caller].map(({ name }) => [name, cluster.isolate(name)]));
  endFault();
  for (const [index, name] of row.order.entries()) {
    // A short outage must stay below the TTL for the last client too.
    if (index > 0) await cluster.advance(row.ms < TTL_MS ? 200 : 1_500);
    heal.get(name)?.();
  }
  ended.resolve();
  await cluster.advance(3 * TTL_MS);

  for (const { name, check } of checks) {
    await cluster.advanceUntil(Promise.resolve().then(check)).catch((error: unknown) => failures.push([name, error]));
  }
  return failures.map(([name, error]) => `${name}: ${describe(error)}`);
}

function describe(error: unknown): string {
  if (!(error instanceof Error && 'actual' in error && 'expected' in error)) return String(error);
  return `${JSON.stringify(error.actual)}, expected ${JSON.stringify(error.expected)} (${error.message})`;
}
