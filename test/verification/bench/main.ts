/**
 * npm run bench -- sdk [--seconds 0.5] [--rounds 9] [--operation put|get] [--in-flight 1|64|512] [SYSTEMS]
 * npm run bench -- unary [--seconds 1.5] [--rounds 5] [--operation put|get] [--in-flight 1|64|1024] [SYSTEMS]
 * npm run bench -- lock [--part plain,guarded,release-op,handover,delayed,loopback,unawaited] [--rounds 5] [SYSTEMS]
 *                       [--seconds 0.5, for the last three parts 1] [--warm-up 60, only for those parts]
 * npm run bench -- overload [--operation lock,semaphore,once,put,add] [--processes 1,4] [--part full,throttled,popular]
 *                           [--load 0.5,1.5,3] [--seconds 12] [--timeout 500] [--baseline CHECKOUT]
 *                           [--only quorate,etcd, for popular quorate,redis,postgres]
 * npm run bench -- failover [--rounds 10, for holder 5] [--part kill,freeze,stop,holder] [--only quorate,etcd,zookeeper]
 *                           [--baseline CHECKOUT]
 * npm run bench -- failures [--rounds 1] [--seconds 12] [--only quorate|etcd] [--baseline CHECKOUT]
 *                           [--member leader|follower] [--route list,address,haproxy,nginx, also haproxy-tcp]
 *                           [--fault killed,frozen,vanished,cut,cut-inbound,cut-outbound,slow-disk,hung-disk,vanished-tls]
 * npm run bench -- fleet|idle [--clients 1000] [--only quorate|etcd] [--login off,on] [--route list, also address,haproxy-tcp]
 *                             [--part start,idle,kill,rolling,restart,proxy, also kill-follower,freeze-leader,freeze-follower]
 *                             [--seconds 10, for idle] [--ttl 10, in seconds] [--plaintext] [--baseline CHECKOUT]
 *                             [--outage-grace MS]
 * npm run bench -- outage [--part down-15,down-60,balancer,quorum] [--only quorate,quorate-grace,quorate-both,etcd,zookeeper]
 * npm run bench -- disconnect [--rounds 5] [--grace MS] [--clients 50] [--member leader|follower] [--route list,address]
 *                             [--baseline CHECKOUT]
 * npm run bench -- recipes [--seconds 0.5] [--rounds 9] [--part primitives,queue,depth,partitions] [--depth 100000]
 *                          [--workers 32]
 * npm run bench -- queue [--part drain,add,latency,schedules] [--jobs 20000] [--schedules 10000]
 *                        [--groups 0,300,10000] [--rounds 3] [--seconds 0.5, for add]
 *                        [--only quorate-1,quorate-3,groupmq,graphile-worker,pg-boss,bullmq]
 * npm run bench -- outbox [--part commit,backlog,latency] [--jobs 10000] [--depth 1000000] [--rounds 3]
 *                         [--seconds 30, for latency] [--only quorate-1,graphile-worker,pg-boss]
 * npm run bench -- work-set [--keys 1000,10000] [--workers 10] [--rounds 5]
 * npm run bench -- fence [--seconds 0.5] [--rounds 9] [--baseline CHECKOUT]
 * npm run bench -- advisory [--seconds 0.5] [--rounds 5] [--warm-up 10]
 * npm run bench -- expiry [--keys 1000000]
 * npm run bench -- duration [--rounds 9]
 * npm run bench -- history [--heap 512]
 * npm run bench -- crash [--only quorate|etcd]
 * npm run bench -- tls|auth [--seconds 0.5] [--rounds 9] [--operation put|get] [--in-flight 1|64|512]
 * npm run bench -- watch [--rounds 3] [--only quorate|etcd]
 * npm run bench -- lease [--seconds 5] [--rounds 3] [--only quorate|etcd]
 * npm run bench -- restart [--rounds 3] [--only quorate|etcd] [--keys 1000000]
 * npm run bench -- backup [--rounds 3] [--only quorate|etcd] [--keys 100000]
 * npm run bench -- scan [--rounds 3] [--keys 1000000]
 * npm run bench -- wan [--rounds 1]
 * npm run bench -- startup [--rounds 40] [--baseline CHECKOUT]
 * npm run bench -- testing [--rounds 9]
 * npm run bench -- explore [--baseline CHECKOUT]
 * npm run bench -- console [--minutes 10] [--rounds 15] [--keys 500000] [--part heap,puts,cost]
 * npm run bench -- counting
 *
 * SYSTEMS are `--only quorate,etcd,zookeeper,redis`, or some of them, and `--baseline CHECKOUT`, which
 * adds another built checkout. `--beside N` adds N busy processes to those benchmarks.
 * Wherever `--baseline` is accepted, `--baseline previous` builds and uses the previous release.
 *
 * Prints the results and exits with 0, or with 1 if a result would be invalid. With `--profile FOLDER`, every Quorate
 * process writes a .cpuprofile for DevTools. The file name contains the PID, and the leader's PID is printed.
 */
import { mkdir } from 'node:fs/promises';
import { getPriority, setPriority } from 'node:os';
import { delimiter, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { newerEtcdFolder, type Program, requirePeer } from '../../harness/etcd.ts';
import { runAdvisory } from './advisory/run.ts';
import { startWithAuth } from './auth.ts';
import { runBackups } from './backup.ts';
import { baselineCheckout } from './baseline.ts';
import { withBusyProcesses } from './busy-processes.ts';
import { compare, type Load, type Schedule } from './compare.ts';
import { runConsoleCost } from './console-cost.ts';
import { runConsole } from './console.ts';
import type { Contender, Detour } from './contender.ts';
import { startCluster, startersOf, type System, withContenders } from './lineup.ts';
import { countingReport } from './counting.ts';
import { DelayedNetwork } from './delayed-network.ts';
import { runDuration } from './duration.ts';
import { runExpiry } from './expiry.ts';
import { runExploreCost } from './explore-cost.ts';
import { holderReport, leaderReport } from './failover.ts';
import { runDisconnect } from './failures/disconnect.ts';
import { FAULT_NAMES } from './failures/faults.ts';
import { runGaps } from './failures/gaps.ts';
import { enterNamespaces } from './failures/network.ts';
import { ROUTE_NAMES, type Selection, subjectsOf } from './failures/selection.ts';
import { runFence } from './fence.ts';
import { FLEET_PARTS, runFleet } from './fleet/run.ts';
import { handoverReport } from './handover.ts';
import { runHistory } from './history.ts';
import { runLeases } from './lease.ts';
import { compareLockLatency } from './lock-latency.ts';
import { compareUnawaitedReleases } from './lock-unawaited.ts';
import { crashReport, LOCK_LOADS } from './lock.ts';
import { measureLogins } from './logins.ts';
import { OUTAGE_PARTS, OUTAGE_SYSTEMS, runOutages } from './outage/run.ts';
import { OUTBOX_PARTS, OUTBOX_SYSTEMS, runOutbox } from './outbox/run.ts';
import { OPERATIONS } from './overload-load.ts';
import { runPopularLock } from './popular-lock.ts';
import { runOverload } from './overload.ts';
import { runPartitions } from './partitions.ts';
import { runQueue, runQueueDepths } from './queue.ts';
import { QUEUE_PARTS, QUEUE_SYSTEMS, runQueues } from './queues/run.ts';
import { leaseTableOf, watchTablesOf } from './report.ts';
import { runRecipes } from './recipes.ts';
import { runRestarts } from './restart.ts';
import { runScans } from './scan.ts';
import { type KeyLoads, sdkLoads } from './sdk.ts';
import { runStartup } from './startup.ts';
import { runTestCluster } from './test-cluster.ts';
import { startWithTls } from './tls.ts';
import { unaryLoads } from './unary.ts';
import { ROUND_TRIP_MS, runWan } from './wan.ts';
import { measureAudience, runWatch } from './watch.ts';
import { runWorkSet } from './work-set.ts';

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string' },
    'warm-up': { type: 'string' },
    minutes: { type: 'string' },
    rounds: { type: 'string' },
    only: { type: 'string' },
    operation: { type: 'string' },
    'in-flight': { type: 'string' },
    processes: { type: 'string' },
    load: { type: 'string' },
    timeout: { type: 'string' },
    keys: { type: 'string' },
    heap: { type: 'string' },
    part: { type: 'string' },
    depth: { type: 'string' },
    jobs: { type: 'string' },
    schedules: { type: 'string' },
    groups: { type: 'string' },
    workers: { type: 'string' },
    member: { type: 'string' },
    fault: { type: 'string' },
    route: { type: 'string' },
    clients: { type: 'string' },
    login: { type: 'string' },
    plaintext: { type: 'boolean' },
    ttl: { type: 'string' },
    'outage-grace': { type: 'string' },
    grace: { type: 'string' },
    baseline: { type: 'string' },
    beside: { type: 'string' },
    profile: { type: 'string' },
  },
});

const baseline = values.baseline === undefined ? undefined : await baselineCheckout(values.baseline);
const profileFolder = values.profile === undefined ? undefined : resolve(values.profile);
const nodeArgs = profileFolder === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', profileFolder];

const benchmarks: Readonly<Record<string, () => Promise<void>>> = {
  sdk: () => compareSystems(['quorate', 'etcd', 'zookeeper'], sdkLoads(keyLoads(512), nodeArgs), schedule(0.5, 9)),
  unary: () => compareSystems(['quorate', 'etcd'], unaryLoads(keyLoads(1024)), schedule(1.5, 5)),
  async lock() {
    const parts = chosen('part', values.part, [
      ...Object.keys(LOCK_LOADS),
      'handover',
      'delayed',
      'loopback',
      'unawaited',
    ]);
    const systems = chosen<System>('only', values.only, ['quorate', 'etcd', 'zookeeper', 'redis']);
    const loads = parts.flatMap((part) => LOCK_LOADS[part] ?? []);
    const times = schedule(0.5, 5);
    if (loads.length > 0 || parts.includes('handover')) {
      await withSystems(systems, async (contenders) => {
        await compare(contenders, loads, times);
        if (!parts.includes('handover')) return;
        for (const one of contenders) if (one.isSubject) console.log(await handoverReport(one, times));
      });
    }
    const replicated = systems.filter((system) => system !== 'redis');
    if (parts.includes('delayed')) await runLockLatency(replicated, new DelayedNetwork());
    if (parts.includes('loopback')) await runLockLatency(replicated);
    if (parts.includes('unawaited')) await runLockLatency(replicated, new DelayedNetwork(), compareUnawaitedReleases);
  },
  async overload() {
    const only = chosen('only', values.only ?? 'quorate,etcd,redis,postgres', ['quorate', 'etcd', 'redis', 'postgres']);
    const known = withEtcdInstalled(only.filter((one) => one !== 'postgres').filter((one) => one !== 'redis'));
    const factors = (values.load ?? '0.5,1.5,3').split(',').map((text) => positive('load', text));
    const timeoutMs = positive('timeout', values.timeout ?? '500');
    for (const part of chosen('part', values.part, ['full', 'throttled', 'popular'])) {
      if (part === 'popular') {
        const systems = only.filter((one) => one !== 'postgres').filter((one) => one !== 'etcd');
        await withContenders(startersOf({ systems, baseline, nodeArgs }), (all) =>
          runPopularLock(all, only.includes('postgres'), { timeoutMs, ...schedule(4, 1) }),
        );
        continue;
      }
      const settings = { factors, timeoutMs, nodeArgs, ...schedule(12, 1), isThrottled: part === 'throttled' };
      for (const operation of chosen('operation', values.operation, OPERATIONS)) {
        const systems = known.filter((system) => system !== 'etcd' || operation === 'put');
        for (const processes of chosen('processes', values.processes, ['1', '4']).map(Number)) {
          // Each load gets a new cluster, because jobs and the results of `once` accumulate.
          for (const start of startersOf({ systems, baseline, nodeArgs }))
            await withContenders([start], ([one]) =>
              runOverload(one as Contender, { ...settings, operation, processes }),
            );
        }
      }
    }
  },
  async failover() {
    const systems = withEtcdInstalled(chosen<System>('only', values.only, ['quorate', 'etcd', 'zookeeper']));
    const parts = chosen('part', values.part, ['kill', 'freeze', 'stop', 'holder']);
    const faults = { kill: 'SIGKILL', freeze: 'SIGSTOP', stop: 'SIGTERM' } as const;
    await withContenders(startersOf({ systems, baseline, extraArgs: [], nodeArgs }), async (all) => {
      for (const part of parts) {
        const report = part === 'holder' ? holderReport(all, rounds(5)) : leaderReport(all, faults[part], rounds(10));
        console.log(`\n${await report}`);
      }
    });
  },
  async failures() {
    const selected = selection(programs(), 'list,address,haproxy,nginx');
    await enterNamespaces();
    await runGaps(selected, chosen('fault', values.fault, FAULT_NAMES), schedule(12, 1));
  },
  fleet,
  idle: fleet,
  outage: () =>
    runOutages(
      withEtcdInstalled(chosen('only', values.only, OUTAGE_SYSTEMS)),
      chosen('part', values.part, OUTAGE_PARTS),
    ),
  async disconnect() {
    const selected = selection(['quorate'], 'list,address');
    const grace = values.grace === undefined ? undefined : positive('grace', values.grace);
    await enterNamespaces();
    await runDisconnect(selected, { clients: positive('clients', values.clients ?? '50'), grace, rounds: rounds(5) });
  },
  async recipes() {
    const times = schedule(0.5, 9);
    const depth = positive('depth', values.depth ?? '100000');
    const workers = positive('workers', values.workers ?? '32');
    const parts = {
      primitives: () => reportOn(['quorate', 'etcd'], (ours, etcd) => runRecipes(ours, etcd, times)),
      queue: () => reportOn(['quorate', 'zookeeper'], (ours, zookeeper) => runQueue(ours, zookeeper, times)),
      depth: () => reportOn(['quorate', 'quorate'], (shallow, deep) => runQueueDepths(shallow, deep, depth, times)),
      partitions: () => reportOn(['quorate'], (ours) => runPartitions(ours, workers, times.rounds)),
    };
    for (const part of chosen('part', values.part, Object.keys(parts) as (keyof typeof parts)[])) await parts[part]();
  },
  queue: () =>
    runQueues({
      ...schedule(0.5, 3),
      systems: chosen('only', values.only, QUEUE_SYSTEMS),
      parts: chosen('part', values.part, QUEUE_PARTS),
      jobs: positive('jobs', values.jobs ?? '20000'),
      schedules: positive('schedules', values.schedules ?? '10000'),
      groupCounts: chosen('groups', values.groups, ['0', '300', '10000']).map(Number),
      nodeArgs,
    }),
  outbox: () =>
    runOutbox({
      ...schedule(30, 3),
      systems: chosen('only', values.only, OUTBOX_SYSTEMS),
      parts: chosen('part', values.part, OUTBOX_PARTS),
      jobs: positive('jobs', values.jobs ?? '10000'),
      rows: positive('depth', values.depth ?? '1000000'),
      nodeArgs,
    }),
  async 'work-set'() {
    const settings = { workers: positive('workers', values.workers ?? '10'), rounds: rounds(5), nodeArgs };
    for (const items of (values.keys ?? '1000,10000').split(',').map((text) => positive('keys', text)))
      for (const start of startersOf({ systems: ['quorate'], baseline: undefined, nodeArgs }))
        await withContenders([start], async ([one]) =>
          console.log(`${await runWorkSet(one as Contender, { ...settings, items })}\n`),
        );
  },
  expiry: async () => console.log(await runExpiry(positive('keys', values.keys ?? '1000000'), nodeArgs)),
  duration: async () => console.log(await runDuration(positive('rounds', values.rounds ?? '9'), nodeArgs)),
  history: async () => console.log(await runHistory(positive('heap', values.heap ?? '512'), nodeArgs)),
  async crash() {
    const systems = withEtcdInstalled(chosen<System>('only', values.only, ['quorate', 'etcd']));
    await withContenders(startersOf({ systems, baseline: undefined, nodeArgs }), async (contenders) => {
      for (const contender of contenders) console.log(await crashReport(contender));
    });
  },
  tls: () => compareWithPlain(startWithTls),
  async auth() {
    await compareWithPlain(startWithAuth);
    console.log(await measureLogins());
  },
  async watch() {
    console.log('3 members each; one writer, 1,000 watchers of its key over 50 streams, all at the leader; medians');
    const audience = (await measureAudience()).toFixed(0);
    console.log(`the watch client alone can receive ${audience} events/s, each in a message of its own`);
    console.log(watchTablesOf(await runWatch({ programs: programs(), rounds: rounds(3), nodeArgs })));
  },
  async lease() {
    console.log('3 members each; 100,000 leases, renewed on one stream at the leader; then 4,000 expire; medians');
    console.log(leaseTableOf(await runLeases({ programs: programs(), ...schedule(5, 3), nodeArgs })));
  },
  async restart() {
    console.log('one member, then three, on loopback and one disk; values of 100 bytes; medians');
    const keyCounts = values.keys === undefined ? [100_000, 1_000_000] : [positive('keys', values.keys)];
    console.log(await runRestarts({ programs: programs(), rounds: rounds(3), keyCounts, nodeArgs }));
  },
  async backup() {
    const keys = positive('keys', values.keys ?? '100000');
    console.log(`one member with ${keys} keys of 10,000 bytes each, and 1,000 puts a second; medians`);
    console.log(await runBackups({ programs: programs(), rounds: rounds(3), keys, nodeArgs }));
  },
  async scan() {
    const keys = positive('keys', values.keys ?? '1000000');
    console.log(`one member with ${keys} keys; values of 100 bytes; medians`);
    console.log(await runScans({ rounds: rounds(3), keys, nodeArgs }));
  },
  async wan() {
    console.log(`3 members; a proxy delays traffic to the remote side by ${ROUND_TRIP_MS} ms; medians`);
    console.log(await runWan(rounds(1)));
  },
  fence: async () => console.log(await runFence(schedule(0.5, 9), baseline)),
  async advisory() {
    const warmUpSeconds = positive('warm-up', values['warm-up'] ?? '10');
    console.log(await runAdvisory({ ...schedule(0.5, 5), warmUpSeconds, nodeArgs }));
  },
  startup: async () => console.log(await runStartup(rounds(40), baseline)),
  testing: async () => console.log(await runTestCluster(rounds(9))),
  explore: async () => console.log(await runExploreCost(baseline)),
  async console() {
    const parts = chosen('part', values.part, ['heap', 'puts', 'cost']);
    if (parts.some((part) => part !== 'cost'))
      console.log(await runConsole(positive('minutes', values.minutes ?? '10'), rounds(15), parts));
    if (parts.includes('cost')) console.log(await runConsoleCost(positive('keys', values.keys ?? '500000'), rounds(5)));
  },
  counting: async () => console.log(countingReport()),
};

const benchmark = benchmarks[positionals.join()];
if (benchmark === undefined) throw new Error(`name one benchmark: ${Object.keys(benchmarks).join(', ')}`);
if (profileFolder !== undefined) await mkdir(profileFolder, { recursive: true });
// All processes inherit this nice value. A member raises its own priority only if it starts with the default of 0.
if (getPriority() === 0) setPriority(1);
process.env['PATH'] = `${newerEtcdFolder}${delimiter}${process.env['PATH']}`;
await benchmark();

async function fleet(): Promise<void> {
  const subjects = subjectsOf(programs(), baseline);
  const grace = values['outage-grace'];
  const options = {
    clients: positive('clients', values.clients ?? '1000'),
    parts: chosen('part', values.part ?? 'start,idle,kill,rolling,restart,proxy', FLEET_PARTS),
    hasTls: values.plaintext !== true,
    ttlSeconds: positive('ttl', values.ttl ?? '10'),
    outageGraceMs: grace === undefined ? undefined : positive('outage-grace', grace),
    idleSeconds: positive('seconds', values.seconds ?? '10'),
    nodeArgs,
  };
  for (const route of chosen('route', values.route ?? 'list', ['list', 'address', 'haproxy-tcp']))
    for (const login of chosen('login', values.login, ['off', 'on']))
      await runFleet(subjects, {
        ...options,
        hasProxy: route !== 'list',
        usesHaproxy: route === 'haproxy-tcp',
        hasLogin: login === 'on',
      });
}

function compareSystems(known: readonly System[], loads: readonly Load[], times: Schedule): Promise<void> {
  return withSystems(chosen('only', values.only, known), (contenders) => compare(contenders, loads, times));
}

/** Starts new clusters, because the peer addresses of a cluster decide whether its links pass through `network`. */
async function runLockLatency(
  systems: readonly System[],
  network?: DelayedNetwork,
  run = compareLockLatency,
): Promise<void> {
  try {
    const times = { ...schedule(1, 5), warmUpSeconds: positive('warm-up', values['warm-up'] ?? '60') };
    await withSystems(systems, (clusters) => run(clusters, times, network), network?.detour);
  } finally {
    network?.end();
  }
}

async function withSystems(
  systems: readonly System[],
  use: (contenders: readonly Contender[]) => Promise<void>,
  detour?: Detour,
): Promise<void> {
  const busy = values.beside === undefined ? 0 : positive('beside', values.beside);
  await withContenders(startersOf({ systems: withEtcdInstalled(systems), baseline, nodeArgs, detour }), (contenders) =>
    withBusyProcesses(busy, () => use(contenders)),
  );
}

/** Starts a new cluster of each system, and prints the report that `run` returns. */
function reportOn(systems: readonly System[], run: (...contenders: Contender[]) => Promise<string>): Promise<void> {
  const starters = startersOf({ systems: withEtcdInstalled(systems), baseline: undefined, nodeArgs });
  return withContenders(starters, async (contenders) => console.log(`${await run(...contenders)}\n`));
}

/** Measures the cost of a feature: compares a cluster that uses it with one that does not. */
function compareWithPlain(start: (nodeArgs: readonly string[]) => Promise<Contender>): Promise<void> {
  const starters = [() => start(nodeArgs), () => startCluster('plain', false, { program: 'quorate', nodeArgs })];
  const loads = sdkLoads(keyLoads(512), nodeArgs);
  return withContenders(starters, (contenders) => compare(contenders, loads, schedule(0.5, 9)));
}

function selection(names: readonly Program[], defaultRoutes: string): Selection {
  return {
    subjects: subjectsOf(names, baseline),
    roles: chosen('member', values.member, ['leader', 'follower']),
    routes: chosen('route', values.route ?? defaultRoutes, ROUTE_NAMES),
  };
}

function programs(): readonly Program[] {
  return withEtcdInstalled(chosen<Program>('only', values.only, ['etcd', 'quorate']));
}

function withEtcdInstalled<Name extends string>(names: readonly Name[]): readonly Name[] {
  if (names.some((name) => name === 'etcd') && !requirePeer('etcd 3.5')) {
    throw new Error('etcd 3.5 is missing: run scripts/newer-etcd.sh');
  }
  return names;
}

function keyLoads(inFlightMax: number): KeyLoads {
  return {
    operations: chosen('operation', values.operation, ['put', 'get']),
    inFlights: chosen('in-flight', values['in-flight'], ['1', '64', String(inFlightMax)]).map(Number),
  };
}

function schedule(defaultSeconds: number, defaultRounds: number): Schedule {
  return { seconds: positive('seconds', values.seconds ?? String(defaultSeconds)), rounds: rounds(defaultRounds) };
}

function rounds(defaultRounds: number): number {
  return positive('rounds', values.rounds ?? String(defaultRounds));
}

/** Returns the values that a flag lists, or all `known` values if the flag is absent. Throws for an unknown value. */
function chosen<T extends string>(flag: string, list: string | undefined, known: readonly T[]): readonly T[] {
  return (list?.split(',') ?? known).map((name) => {
    const found = known.find((each) => each === name);
    if (found === undefined) throw new Error(`--${flag}: ${name} is not one of ${known.join(', ')}`);
    return found;
  });
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (!(value > 0)) throw new Error(`--${name}: ${text} is not a positive number`);
  return value;
}
