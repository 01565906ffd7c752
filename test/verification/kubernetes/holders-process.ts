/** The child process of holders.ts. Its first message starts the clients, and its second one requests the report. */
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { type AcquireOptions, connect, type ConnectOptions } from '../../../client/index.ts';
import { countLost, type Holder, KEEPALIVE_MS } from '../../harness/held-locks.ts';

export interface HoldersPlan {
  readonly target: readonly [string, ConnectOptions];
  readonly count: number;
  readonly prefix: string;
  readonly options: AcquireOptions;
}

export interface HoldersReport {
  readonly lost: number;
  /** For each client that writes, the longest time without an acknowledged write. */
  readonly gapsMs: readonly number[];
}

const WRITE_PAUSE_MS = 100;
const logger = { debug() {}, info() {}, warn() {}, error() {} };

const { target, count, prefix, options }: HoldersPlan = (await once(process, 'message'))[0];
const holders: Holder[] = [];
for (let index = 0; index < count; index += 1) {
  const client = await connect(target[0], { ...target[1], logger });
  holders.push({ client, lock: await client.mutex(`${prefix}/${index}`).acquire(options) });
  await delay(KEEPALIVE_MS / count);
}
const stopping = new AbortController();
// The other clients stay idle, because a pending call can reveal a fault sooner.
const writers = holders.filter((_, index) => index % 2 === 0).map(longestGap);
await delay(KEEPALIVE_MS);
process.send?.('holding');

await once(process, 'message');
stopping.abort();
const report: HoldersReport = { gapsMs: await Promise.all(writers), lost: await countLost(holders) };
await Promise.all(holders.map(({ client }) => client.close()));
process.send?.(report);

async function longestGap({ client }: Holder): Promise<number> {
  let [gapMs, writtenMs] = [0, performance.now()];
  while (!stopping.signal.aborted) {
    const written = await client.kv.put(prefix, 'value').catch(() => undefined);
    gapMs = Math.max(gapMs, performance.now() - writtenMs);
    if (written !== undefined) writtenMs = performance.now();
    await delay(WRITE_PAUSE_MS);
  }
  return gapMs;
}
