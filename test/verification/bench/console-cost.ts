/** Compares the CPU time of each console screen and of a metrics scrape on two members, one with many unrelated keys. */
import { connect, put } from '../../../client/index.ts';
import { allScreens } from '../../console/browser.ts';
import { type Demo, startDemo } from '../../console/demo.ts';
import { type ClusterMember, withCluster } from '../../harness/cluster.ts';
import { spreadOf } from '../../integration/e2e/figures.ts';
import { cpuTimeMs } from '../sim/runner/cpu-time.ts';
import { aligned } from './report.ts';

const TXN_PUTS = 125;
const WRITERS = 8;
/** The CPU time of one measurement. Linux reports CPU time in steps of 10 ms. */
const SAMPLE_CPU_MS = 200;
const RATIO_MAX = 2;

interface Side {
  readonly member: ClusterMember;
  readonly demo: Demo;
}

export function runConsoleCost(keys: number, rounds: number): Promise<string> {
  return withSide(0, (small) =>
    withSide(keys, async (large) => {
      const [smallCalls, largeCalls] = [callsOf(small), callsOf(large)];
      const rows = [['request', 'CPU ms without', 'CPU ms with', 'ratio']];
      let worst = 0;
      const samples = new Map<string, (readonly [without: number, loaded: number])[]>();
      // Each round has all requests, so that a few seconds of background work cannot hit every sample of one request.
      for (let round = 0; round <= rounds; round += 1) {
        for (const [name, withoutKeys] of smallCalls) {
          const withKeys = largeCalls.get(name) ?? withoutKeys;
          const early = round % 2 === 0 ? await cpuMsOf(large, withKeys) : undefined;
          const pair = [await cpuMsOf(small, withoutKeys), early ?? (await cpuMsOf(large, withKeys))] as const;
          // Round 0 warms up both members.
          if (round > 0) samples.set(name, [...(samples.get(name) ?? []), pair]);
        }
      }
      for (const [name, pairs] of samples) {
        const medianOf = (side: 0 | 1): string => spreadOf(pairs.map((pair) => pair[side])).median.toFixed(2);
        const { median, min, max } = spreadOf(pairs.map(([without, loaded]) => loaded / without));
        rows.push([name, medianOf(0), medianOf(1), `${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`]);
        worst = Math.max(worst, median);
      }
      const title = `one member with and one without ${keys} unrelated keys and ${keys} old versions; medians`;
      return `${title}\n${aligned(rows)}\nhighest ratio: ${worst.toFixed(2)}, target: at most ${RATIO_MAX}`;
    }),
  );
}

function withSide<Result>(keys: number, use: (side: Side) => Promise<Result>): Promise<Result> {
  return withCluster({ program: 'quorate', size: 1, nodeArgs: [] }, async (cluster) => {
    const { leader: member } = await cluster.untilSettled();
    await fill(member.spec.endpoint, keys);
    const demo = await startDemo([member.spec.endpoint]);
    try {
      return await use({ member, demo });
    } finally {
      await demo.close();
    }
  });
}

/** Writes `keys` keys in folders that sort before and after those of the demo, and as many versions of a few keys. */
async function fill(endpoint: string, keys: number): Promise<void> {
  const client = await connect(endpoint, { timeout: 60_000 });
  const keyAt = (index: number): string =>
    index < keys ? `${index < keys / 2 ? 'accounts' : 'users'}/${index}/profile` : `hot/${index % TXN_PUTS}`;
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < 2 * keys) {
      const puts = Array.from({ length: Math.min(TXN_PUTS, 2 * keys - next) }, () => put(keyAt(next++), 'value'));
      await client
        .txn()
        .then(...puts)
        .commit();
    }
  };
  try {
    await Promise.all(Array.from({ length: WRITERS }, write));
  } finally {
    await client.close();
  }
}

function callsOf({ member, demo }: Side): ReadonlyMap<string, () => Promise<Response>> {
  const base = `http://${member.spec.endpoint}`;
  const calls = new Map([['metrics', () => fetch(`${base}/metrics`)]]);
  for (const [screen, params = {}] of allScreens(demo)) {
    const request = { method: 'POST', headers: { 'quorate-console': '1' }, body: JSON.stringify(params) };
    calls.set(`${screen} ${params['tab'] ?? ''}`.trim(), () => fetch(`${base}/console/api/view/${screen}`, request));
  }
  return calls;
}

/** Returns the CPU time that the member's process spends per call. */
async function cpuMsOf({ member }: Side, call: () => Promise<Response>): Promise<number> {
  const now = (): number => {
    const ms = cpuTimeMs(member.process.pid);
    if (ms === undefined) throw new Error('this benchmark reads the CPU time of a process from /proc');
    return ms;
  };
  const start = now();
  let calls = 0;
  for (; now() - start < SAMPLE_CPU_MS; calls += 1) {
    const response = await call();
    const text = await response.text();
    if (!response.ok) throw new Error(`${response.url} responded ${response.status}: ${text}`);
  }
  return (now() - start) / calls;
}
