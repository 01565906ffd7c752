/** The `lock` and `crash` benchmarks: lock throughput, and the time from a holder's crash to the next grant. */
import { setTimeout as delay } from 'node:timers/promises';
import { percentile } from '../../integration/e2e/figures.ts';
import { ClientLoad, machineMs, type Work } from './client-load.ts';
import type { Load } from './compare.ts';
import type { Contender } from './contender.ts';
import { invalidResult } from './lineup.ts';

const CRASHES = 5;
const CRASH_TTL_SECONDS = 2;
const CRASH_WORK: Work = { operation: 'lock', clients: 20, callers: 1 };
/** Minimum time before holders are killed. Each crash adds an offset, to cover the keepalive interval (TTL / 3). */
const CRASH_AFTER_MS = 1_500;
const LATE_MS_MAX = 500;
/** No load may be more than 10 % slower than with the server and the SDK of `--baseline`. */
export const BASELINE_TARGETS = { 'quorate / baseline': 0.9 };

const PLAIN_LOADS: readonly Load[] = [
  lockLoad('1 client, 64 locks', { operation: 'lock', clients: 1, callers: 64 }, 5),
  lockLoad('32 clients, 32 locks', { operation: 'lock', clients: 32, callers: 1 }),
  lockLoad('32 clients, 1 lock', { operation: 'lock', sharedName: 'shared', clients: 32, callers: 1 }, 3),
  lockLoad('1 client, 1 lock', { operation: 'lock', clients: 1, callers: 1 }),
  lockLoad('1 client, 1 cached lock', { operation: 'cached lock', clients: 1, callers: 1 }, 5),
];

/** The loads of the `lock` benchmark, by the name that `--part` selects. */
export const LOCK_LOADS: Readonly<Record<string, readonly Load[]>> = {
  plain: PLAIN_LOADS,
  guarded: [counterLoad('counter, separate release', 'increment, then release')],
  'release-op': [counterLoad('counter, releaseOp', 'increment')],
};

/** 32 clients increment one counter under one lock. */
function counterLoad(name: string, operation: Work['operation']): Load {
  const work = { operation, sharedName: 'counter', clients: 32, callers: 1 };
  return { ...lockLoad(name, work), programs: ['quorate', 'etcd', 'zookeeper'] };
}

function lockLoad(name: string, work: Work, leastRatio?: number): Load {
  return {
    name,
    programs: ['quorate', 'etcd', 'zookeeper', 'redis'],
    targets: { ...BASELINE_TARGETS, ...(leastRatio !== undefined && { 'quorate / etcd': leastRatio }) },
    start: ({ target }) => ClientLoad.start(target, work),
  };
}

/** Kills processes that hold locks, and reports the time until the locks are granted again, minus the TTL. */
export async function crashReport({ name, target, isSubject }: Contender): Promise<string> {
  const late: number[] = [];
  const waiters = await ClientLoad.start(target, CRASH_WORK);
  for (let crash = 0; crash < CRASHES; crash += 1) {
    const holders = await ClientLoad.start(target, CRASH_WORK);
    await holders.acquire({ ttlSeconds: CRASH_TTL_SECONDS }, { releases: false });
    const granted = waiters.acquire({ ttlSeconds: CRASH_TTL_SECONDS }, { releases: true });
    await delay(CRASH_AFTER_MS + (crash * CRASH_TTL_SECONDS * 1_000) / (3 * CRASHES));
    const crashedAt = machineMs();
    holders.kill();
    for (const at of await granted) {
      if (at < crashedAt) throw invalidResult(name, 'a lock was granted while its holder was alive');
      late.push(at - crashedAt - CRASH_TTL_SECONDS * 1_000);
    }
  }
  await waiters.end();
  const [p50, p99] = [percentile(late, 0.5), percentile(late, 0.99)];
  const line = `${name}, crash to next grant minus the TTL: p50 ${p50.toFixed(0)} ms, p99 ${p99.toFixed(0)} ms`;
  return isSubject ? `${p99 <= LATE_MS_MAX ? 'reached' : 'MISSED '}  ${line}, at most ${LATE_MS_MAX} ms` : line;
}
