/** Processes on virtual time that each own partitions and register an instance, and a caller of those instances. */
import { type Client, connect, type PartitionsOptions } from '../../../client/index.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { aborted, startCluster, waitFor } from '../fixture.ts';
import { connectSettings } from '../fixture-internals.ts';

export const NAMES = ['a', 'b', 'c', 'd'];
export const OUTAGES = ['a broken path', 'a restart'] as const;

export interface FleetOptions extends Partial<PartitionsOptions> {
  readonly members?: number;
  readonly names?: readonly string[];
  readonly ttl?: number;
}

export async function startFleet(options: FleetOptions = {}) {
  const { members = 1, names = NAMES, count = 14, rebalanceDelay = 0, ttl = 10_000 } = options;
  const cluster = await startCluster({ members, seed: 1 });
  const open = async (name: string) => {
    const { endpoints, ...settings } = await connectSettings(cluster, name);
    return cluster.advanceUntil(connect(endpoints, { ...settings, logger: silentLogger }));
  };
  /** The process that runs each partition, or an empty string. */
  const owners = Array<string>(count).fill('');
  const seen = { starts: 0 };
  const clients = new Map<string, Client>();
  const join = async (name: string) => {
    const client = await open(name);
    clients.set(name, client);
    void client.partitions('work', { count, rebalanceDelay }).run(
      async ({ index, signal }) => {
        seen.starts += 1;
        owners[index] = name;
        await aborted(signal);
        if (owners[index] === name) owners[index] = '';
      },
      { ttl },
    );
    return cluster.advanceUntil(client.registry('api').register({ id: name, address: `${name}:1`, ttl }));
  };
  const registrations = [];
  for (const name of names) registrations.push(await join(name));
  const caller = await open('caller');
  /** Every list that the caller has seen, such as `abc` or `abc stale`. */
  const lists: string[] = [];
  void (async () => {
    for await (const { ready, stale } of caller.registry('api').watch())
      lists.push(ready.map(({ id }) => id).join('') + (stale ? ' stale' : ''));
  })();
  await cluster.advance(1_000 + 2 * rebalanceDelay);
  seen.starts = 0;

  const heals = new Map<string, () => void>();
  /** Disconnects every process until `reconnect` names it. */
  const outage = async (kind: (typeof OUTAGES)[number], ms = 30_000): Promise<void> => {
    const down = kind === 'a restart' ? cluster.members : [];
    for (const member of down) cluster.kill(member);
    for (const name of [...names, 'caller']) {
      heals.get(name)?.();
      heals.set(name, cluster.isolate(name));
    }
    await cluster.advance(ms);
    for (const member of down) cluster.restart(member);
  };
  const reconnect = async (order: Iterable<string>, gapMs = 2_000): Promise<void> => {
    for (const name of order) {
      heals.get(name)?.();
      await cluster.advance(gapMs);
    }
  };
  return { cluster, caller, clients, owners, seen, lists, registrations, join, outage, reconnect };
}

type Fleet = Awaited<ReturnType<typeof startFleet>>;

/** Isolates the worker `b` and the caller for 30 s, and kills `a` that many milliseconds after their return. */
function afterIsolation(ms: number) {
  return async ({ cluster }: Fleet, kill: () => void): Promise<void> => {
    for (const name of ['b', 'caller']) cluster.isolate(name);
    await cluster.advance(30_000 + Math.min(0, ms));
    if (ms < 0) kill();
    else cluster.heal();
    await cluster.advance(Math.abs(ms));
    if (ms < 0) cluster.heal();
    else kill();
  };
}

/** Situations other than an outage in which the process `a` dies. */
export const DEATHS: Readonly<Record<string, (fleet: Fleet, kill: () => void) => Promise<void> | void>> = {
  'in a healthy cluster': (_, kill) => kill(),
  'just before an isolated worker and caller return': afterIsolation(-4_000),
  'just after an isolated worker and caller have returned': afterIsolation(2_000),
  'during a leader election': ({ cluster }, kill) => {
    cluster.kill(cluster.leader);
    kill();
  },
  'after a leader election': async ({ cluster }, kill) => {
    cluster.kill(cluster.leader);
    await cluster.advance(3_000);
    kill();
  },
};

/** Returns the milliseconds from the death of `a` until its last key expires, its partitions run, and it is unlisted. */
export async function measureFailover(death: (typeof DEATHS)[string], options: FleetOptions) {
  const fleet = await startFleet({ members: 3, ...options });
  const { cluster, owners, lists } = fleet;
  const observer = await cluster.connect('observer');
  const times = { expiry: 0, partitions: 0, registry: 0 };
  let diedAt = 0;
  void (async () => {
    for await (const batch of observer.watch({ prefix: '' })) {
      const events = batch.kind === 'events' ? batch.events : [];
      if (events.some((one) => one.kind === 'delete' && one.cause === 'leaseExpired'))
        times.expiry = cluster.now - diedAt;
    }
  })();
  await death(fleet, () => {
    cluster.kill('a');
    diedAt = cluster.now;
  });
  await waitFor(cluster, () => {
    if (owners.every((name) => name !== 'a' && name !== '')) times.partitions ||= cluster.now - diedAt;
    if (lists.at(-1)?.startsWith('a') === false) times.registry ||= cluster.now - diedAt;
    return times.partitions > 0 && times.registry > 0;
  });
  await cluster.advance(100);
  await cluster.close();
  return times;
}
