/** A child process of stalls.long.test.ts that sends a small read at a fixed rate and records the latencies. */
import { readdirSync } from 'node:fs';
import { setPriority } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { serve } from '../../harness/remote-process.ts';
import { mayRaisePriority, MEASURING_PRIORITY } from '../../harness/priority.ts';
import { RawClient } from '../../harness/raw-client.ts';

const PAUSE_MS = 10;

export type PingerRequest =
  | { readonly kind: 'start'; readonly endpoint: string }
  /** Stops the reads and returns their latencies in ms. */
  | { readonly kind: 'stop' };

let isOver = false;
let pinging: Promise<readonly number[]> | undefined;

async function ping(endpoint: string): Promise<readonly number[]> {
  const client = new RawClient(endpoint);
  await client.connect(new Date(Date.now() + 10_000));
  // A serializable read is served locally, so other members do not affect its latency.
  const message = RangeRequest.encode(
    RangeRequest.fromPartial({ key: Buffer.from('none'), serializable: true }),
  ).finish();
  const answers: Promise<number>[] = [];
  while (!isOver) {
    const sentAt = performance.now();
    answers.push(
      client.call('/etcdserverpb.KV/Range', message).then((answer) => {
        if (!answer.ok) throw new Error(answer.text);
        return performance.now() - sentAt;
      }),
    );
    await delay(PAUSE_MS);
  }
  const times = await Promise.all(answers);
  client.close();
  return times;
}

if (process.platform === 'linux' && mayRaisePriority()) {
  for (const thread of readdirSync('/proc/self/task')) setPriority(Number(thread), MEASURING_PRIORITY);
}
serve(async (request: PingerRequest) => {
  if (request.kind === 'stop') {
    isOver = true;
    return pinging;
  }
  isOver = false;
  pinging = ping(request.endpoint);
  // Prevent an unhandled rejection. The `stop` request reports the error.
  pinging.catch(() => undefined);
  return undefined;
});
