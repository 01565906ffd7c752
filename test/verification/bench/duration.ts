/** Measures how late expiring locks end on three members with the default Raft timeouts, also after a leader's crash. */
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, createClient } from 'quorate';
import { Cluster } from '../../harness/cluster.ts';
import { aligned } from './report.ts';

const LATE_MS_MAX = 100;
/** A failover loses the cluster time since its last advance, which is at most this old. */
const LOST_MS_MAX = 1_000;
const WARM_UP_ROUNDS = 10;

export async function runDuration(rounds: number, nodeArgs: readonly string[]): Promise<string> {
  const cluster = await Cluster.start({ program: 'quorate', nodeArgs });
  const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
  const client = createClient({ endpoints, timeout: 60_000 });
  try {
    for (let round = 0; round < WARM_UP_ROUNDS; round += 1) await lateMs(client, 1_000);
    const rows = [['late, ms', 'min', 'median', 'max', 'target']];
    const measure = async (title: string, limitMs: number, round: () => Promise<number>): Promise<void> => {
      const times: number[] = [];
      while (times.length < rounds) times.push(await round());
      times.sort((a, b) => a - b);
      const [min = NaN, median = NaN, max = NaN] = [times[0], times[rounds >> 1], times.at(-1)];
      const verdict = `${limitMs}: ${max <= limitMs ? 'reached' : 'MISSED'}`;
      rows.push([title, ...[min, median, max].map((ms) => ms.toFixed(0)), verdict]);
    };
    for (const duration of [200, 5_000]) await measure(`${duration} ms`, LATE_MS_MAX, () => lateMs(client, duration));
    await measure('5000 ms with a leader kill, minus the outage', LOST_MS_MAX + LATE_MS_MAX, () =>
      lateMsInFailover(cluster, client),
    );
    return aligned(rows);
  } finally {
    await client.close();
    await cluster.end();
  }
}

/** Returns the time from a holder's call until the waiter's callback, minus the duration. */
async function lateMs(client: Client, duration: number): Promise<number> {
  const calledAt = performance.now();
  if ((await client.mutex('bench').tryAcquire({ duration })) === null) throw new Error('the lock is not free');
  return client.locks.request('bench', () => performance.now() - calledAt - duration);
}

/** The outage lasts from the kill until a write succeeds. */
async function lateMsInFailover(cluster: Cluster, client: Client): Promise<number> {
  const { leader } = await cluster.untilSettled();
  const late = lateMs(client, 5_000);
  await delay(1_000 + Math.random() * LOST_MS_MAX);
  const killedAt = leader.kill();
  await leader.exited();
  await client.kv.put('probe', '');
  const outageMs = performance.now() - killedAt;
  const result = (await late) - outageMs;
  await leader.start();
  return result;
}
