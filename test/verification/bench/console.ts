/**
 * Benchmarks the web console: the page's heap during 1,000 changes a second, and the put rate of a member with and
 * without an open console.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Browser } from 'playwright-core';
import { type Client, connect } from '../../../client/index.ts';
import { allScreens, launch, open } from '../../console/browser.ts';
import { type Demo, startDemo } from '../../console/demo.ts';
import { spreadOf } from '../../integration/e2e/figures.ts';
import { withCluster } from '../../harness/cluster.ts';
import { aligned } from './report.ts';

const CALLERS = 64;
/** Two refreshes of the overview. */
const ROUND_MS = 4_000;
const SCREEN_MS = 3_000;

export function runConsole(minutes: number, rounds: number, parts: readonly string[]): Promise<string> {
  return withCluster({ program: 'quorate', nodeArgs: [] }, async (cluster) => {
    const { endpoint } = (await cluster.untilSettled()).leader.spec;
    const [demo, client] = [await startDemo([endpoint]), await connect(endpoint)];
    const browser = parts.includes('heap') ? await launch() : undefined;
    try {
      const heap = browser === undefined ? [] : [await heapReport(browser, endpoint, demo, client, minutes)];
      await browser?.close();
      return [...heap, ...(parts.includes('puts') ? [await putReport(endpoint, client, rounds)] : [])].join('\n\n');
    } finally {
      await Promise.all([browser?.close(), demo.close(), client.close()]);
    }
  });
}

/** Cycles through all screens, and measures the heap after a garbage collection once a minute. */
async function heapReport(
  browser: Browser,
  endpoint: string,
  demo: Demo,
  client: Client,
  minutes: number,
): Promise<string> {
  const page = await browser.newPage();
  const devTools = await page.context().newCDPSession(page);
  const startedAt = performance.now();
  const elapsedMs = (): number => performance.now() - startedAt;
  let changes = 0;
  const load = (async () => {
    for (; elapsedMs() < minutes * 60_000; await delay(Math.max(0, changes - elapsedMs())))
      await Promise.all(Array.from({ length: 50 }, () => client.kv.put(`load/${(changes += 1) % 5_000}`, 'v')));
  })();
  const rows = [['minute', 'changes', 'heap KB', 'DOM nodes']];
  for (let minute = 1; minute <= minutes; minute += 1) {
    for (const address of allScreens(demo)) {
      // The history of a key is not refreshed.
      if (address[1]?.['tab'] !== undefined || elapsedMs() > minute * 60_000 - SCREEN_MS) continue;
      await open(page, endpoint, ...address);
      await delay(SCREEN_MS - 500);
    }
    await open(page, endpoint, 'overview');
    await delay(Math.max(1_000, minute * 60_000 - elapsedMs()));
    await devTools.send('HeapProfiler.collectGarbage');
    const [{ usedSize }, { nodes }] = [
      await devTools.send('Runtime.getHeapUsage'),
      await devTools.send('Memory.getDOMCounters'),
    ];
    rows.push([minute, changes, Math.round(usedSize / 1_000), nodes].map(String));
  }
  await load;
  return aligned(rows);
}

/** Sends the requests of a page without a browser, which would take CPU time from the members on this machine. */
async function putReport(endpoint: string, client: Client, rounds: number): Promise<string> {
  const putsOf = async (screen: string | undefined): Promise<number> => {
    const endsAt = performance.now() + ROUND_MS;
    let puts = 0;
    const callers = Array.from({ length: CALLERS }, async (_, place) => {
      for (; performance.now() < endsAt; puts += 1) await client.kv.put(`load/${place}`, 'v');
    });
    while (screen !== undefined && performance.now() < endsAt) {
      const request = { method: 'POST', headers: { 'quorate-console': '1' }, body: '{}' };
      const reply = await (await fetch(`http://${endpoint}/console/api/view/${screen}`, request)).json();
      const { refreshMs = 2_000 } = (reply as { screen: { refreshMs?: number } }).screen;
      await delay(Math.min(refreshMs, Math.max(0, endsAt - performance.now()) + 2));
    }
    await Promise.all(callers);
    return puts;
  };
  const screens = ['overview', 'locks', 'keys', 'queues', 'leases'];
  for (const screen of screens) await putsOf(screen);
  const ratios: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    const screen = screens[round % screens.length];
    const [first, second] = round % 2 === 0 ? [screen, undefined] : [undefined, screen];
    const [a, b] = [await putsOf(first), await putsOf(second)];
    ratios.push(first === undefined ? b / a : a / b);
  }
  const { median, min, max } = spreadOf(ratios);
  return `puts with an open console / without: ${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`;
}
