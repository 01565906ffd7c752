/** Measures an outbox without load: the writes of an idle relay, and the time until a lone row takes effect. */
import { setTimeout as delay } from 'node:timers/promises';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { spreadOf } from '../../../integration/e2e/figures.ts';
import { verdictLine } from '../recipes.ts';
import type { Testbed } from './testbed.ts';

const LATENCY_MS_MAX = 250;
/** A random pause before each row, so that the rows meet every phase of the relay's polling. */
const PAUSE_MS = { min: 500, max: 1_500 } as const;
const ROW_TIMEOUT_MS = 60_000;

export async function latencyReport(testbed: Testbed, seconds: number): Promise<string> {
  await testbed.relay.call({ kind: 'relay' });
  await timeRow(testbed, 'warm-up');
  await delay(PAUSE_MS.max);
  const before = await countWrites(testbed);
  await delay(seconds * 1_000);
  const writes = (await countWrites(testbed)) - before;

  const latencies: number[] = [];
  for (const endAt = monotonicMs() + seconds * 1_000; monotonicMs() < endAt;) {
    latencies.push(await timeRow(testbed, `lone/${latencies.length}`));
    await delay(PAUSE_MS.min + Math.random() * (PAUSE_MS.max - PAUSE_MS.min));
  }
  await testbed.relay.call({ kind: 'stop' });
  const spread = spreadOf(latencies);
  return [
    `a relay is idle for ${seconds} s, and then gets ${latencies.length} lone rows`,
    verdictLine(writes === 0, 'no write of the idle relay to either system', spreadOf([writes])),
    verdictLine(spread.max <= LATENCY_MS_MAX, `each row takes effect within ${LATENCY_MS_MAX} ms`, spread),
  ].join('\n');
}

/** Returns the time from the start of a row's transaction until a watch delivers its key. */
async function timeRow({ client, pool }: Testbed, key: string): Promise<number> {
  let sentAt = NaN;
  for await (const batch of client.watch(key, { initial: true, signal: AbortSignal.timeout(ROW_TIMEOUT_MS) })) {
    if (batch.kind === 'events') return monotonicMs() - sentAt;
    if (batch.kind !== 'synced') continue;
    sentAt = monotonicMs();
    await pool.query("SELECT quorate_put($1, 'value')", [key]);
  }
  throw new Error(`invalid result: the row for ${key} has not taken effect`);
}

/** Returns the sum of the cluster's revision and of PostgreSQL's next transaction ID. Each write raises one of them. */
async function countWrites({ client, pool }: Testbed): Promise<number> {
  const { rows } = await pool.query<{ next: string }>('SELECT pg_snapshot_xmax(pg_current_snapshot()) AS next');
  return Number(rows[0]?.next) + (await client.kv.list('none')).revision;
}
