/** Starts the systems that the throughput benchmarks compare, all on loopback and on one disk. */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Redis } from 'ioredis';
import { Cluster, type ClusterOptions, until } from '../../harness/cluster.ts';
import { freePort } from '../../harness/ports.ts';
import { startProcess } from '../../harness/process.ts';
import type { Contender, Detour } from './contender.ts';
import { startZooKeeper } from './zookeeper.ts';

export type System = 'quorate' | 'etcd' | 'zookeeper' | 'redis';

export interface Lineup {
  readonly systems: readonly System[];
  /** Another built checkout, which runs beside `quorate`. */
  readonly baseline: string | undefined;
  /** Replaces the long Raft timeouts of Quorate and etcd. */
  readonly extraArgs?: readonly string[];
  /** Node.js flags for Quorate's members. */
  readonly nodeArgs: readonly string[];
  /** Carries the client and peer links of every system except Redis. */
  readonly detour?: Detour | undefined;
}

export const THIS_CHECKOUT = resolve(import.meta.dirname, '../../..');
/**
 * A long election timeout prevents spurious elections on a busy machine. It does not affect request latency, but raises
 * the minimum TTL of a lease.
 */
const LONG_RAFT_TIMEOUTS: readonly string[] = ['--election-timeout=5000'];
/** The unit of CPU times in /proc/PID/stat: 1/100 s on every architecture. */
const MICROS_PER_TICK = 10_000;
const START_MS_MAX = 60_000;

/** Returns a function for each contender of the lineup that starts it. */
export function startersOf({ systems, baseline, detour, ...args }: Lineup): readonly (() => Promise<Contender>)[] {
  const shared = { ...args, ...(detour && { detours: { forClients: detour, forPeers: detour } }) };
  return systems.flatMap((system) => {
    if (system === 'zookeeper') return [() => startZooKeeper(detour)];
    if (system === 'redis') return [startRedis];
    if (system === 'etcd') return [() => startCluster('etcd', false, { ...shared, program: 'etcd' })];
    const start = (name: string, checkout: string) => async (): Promise<Contender> => {
      const main = join(checkout, 'dist/server/quorate.cjs');
      const options = { ...shared, program: 'quorate', main } as const;
      const contender = await startCluster(name, name === system, options);
      return { ...contender, target: { ...contender.target, checkout } };
    };
    return [start(system, THIS_CHECKOUT), ...(baseline === undefined ? [] : [start('baseline', baseline)])];
  });
}

/** Starts the contenders one after the other, runs `use`, and ends them. */
export async function withContenders<T>(
  starters: readonly (() => Promise<Contender>)[],
  use: (contenders: readonly Contender[]) => Promise<T>,
): Promise<T> {
  const contenders: Contender[] = [];
  try {
    for (const start of starters) contenders.push(await start());
    console.log(`leader PIDs: ${contenders.map(({ name, pids }) => `${name} ${pids[0]}`).join(', ')}`);
    return await use(contenders);
  } finally {
    for (const contender of contenders) await contender.end();
  }
}

/** Starts three members of Quorate or etcd. */
export async function startCluster(name: string, isSubject: boolean, options: ClusterOptions): Promise<Contender> {
  const cluster = await Cluster.start({ extraArgs: LONG_RAFT_TIMEOUTS, ...options });
  const { leader, followers, term } = await cluster.untilSettled();
  return {
    name,
    isSubject,
    target: { program: options.program === 'quorate' ? 'quorate' : 'etcd', endpoint: leader.spec.advertised },
    pids: [leader, ...followers].map((member) => member.process.pid),
    async servers() {
      const current = await cluster.untilSettled();
      return [current.leader, ...current.followers].map((member) => ({
        endpoint: member.spec.endpoint,
        process: member.process,
        restart: () => member.start(),
      }));
    },
    async assertSameLeader() {
      if ((await cluster.untilLeadership()).term !== term) throw invalidResult(name, 'the leader changed');
    },
    async end() {
      // A killed process would write no CPU profile.
      await Promise.all(cluster.members.map((member) => member.stop()));
      await cluster.end();
    },
  };
}

/** Starts one Redis server that syncs its log before every response. */
export async function startRedis(): Promise<Contender> {
  const [folder, port] = [await mkdtemp(join(tmpdir(), 'quorate-bench-redis-')), await freePort()];
  const settings = { bind: '127.0.0.1', port, dir: folder, save: '', appendonly: 'yes', appendfsync: 'always' };
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const server = await startProcess({ command: 'redis-server', args, logFile: join(folder, 'log') });
  const probe = new Redis(port, '127.0.0.1').on('error', () => undefined);
  await until('Redis to start', START_MS_MAX, () => probe.ping().catch(() => undefined));
  probe.disconnect();
  return {
    name: 'redis',
    isSubject: false,
    target: { program: 'redis', endpoint: `127.0.0.1:${port}` },
    pids: [server.pid],
    assertSameLeader: () => Promise.resolve(),
    async end() {
      await server.stop();
      await rm(folder, { recursive: true });
    },
  };
}

export function invalidResult(name: string, reason: string): Error {
  return new Error(`${name}: invalid result: ${reason}`);
}

/** Returns the total CPU time that the contender's servers have used, in microseconds. */
export async function cpuMicrosOf({ pids }: Pick<Contender, 'pids'>): Promise<number> {
  const stats = await Promise.all(pids.map((pid) => readFile(`/proc/${pid}/stat`, 'latin1')));
  return stats.reduce((sum, stat) => {
    // Fields are counted after the parenthesized program name, which may contain any character.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return sum + (Number(fields[11]) + Number(fields[12])) * MICROS_PER_TICK;
  }, 0);
}
