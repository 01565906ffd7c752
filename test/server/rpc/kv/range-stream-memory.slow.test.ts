import { setImmediate as nextTurn } from 'node:timers/promises';
import { KVService, RangeRequest } from '../../../../proto/gen/etcd/kv.ts';
import { describe, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { InProcessServer, type LocalStatus } from '../../../../server/rpc/call/in-process.ts';
import { StreamCalls } from '../../../../server/rpc/call/registry.ts';
import { bytesHeldMax, RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';
import { type RangeStreamDeps, serveRangeStream } from '../../../../server/rpc/kv/range-stream.ts';
import { NOBODY } from '../../../../server/state/model/caller.ts';
import { Stats } from '../../../../server/stats/stats.ts';

const STREAMS = 10;
const VALUE = 'v'.repeat(100_000);

/** Runs STREAMS calls whose reads resolve together. Returns their statuses, and the event loop turn of each encoding. */
async function readTogether(limiter: RequestLimiter): Promise<{ names: string[]; encodedIn: number[] }> {
  const encodedIn: number[] = [];
  let turn = 0;
  const kv = {
    key: 'k',
    value: VALUE,
    createRevision: 1,
    modRevision: 1,
    version: 1,
    // Only the encoding reads this field.
    get lease() {
      encodedIn.push(turn);
      return 0n;
    },
  };
  const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };
  const reads: (() => void)[] = [];
  const rangeChunk = () =>
    new Promise((resolve) => reads.push(() => resolve({ header, kvs: [kv], more: false, count: 1 })));
  const server = new InProcessServer(systemClock);
  serveRangeStream({
    streams: new StreamCalls(server.methods, new Stats(systemClock).calls),
    guard: { subscribe: () => () => undefined, callerOf: () => NOBODY },
    member: { rangeChunk },
    logger: silentLogger,
    limiter,
  } as unknown as RangeStreamDeps);

  const names: string[] = [];
  const handler = { onMessage: () => undefined, onEnd: ({ name }: LocalStatus) => void names.push(name) };
  for (let n = 0; n < STREAMS; n += 1) {
    const stream = server.stream(KVService.rangeStream.path, {}, handler);
    stream.send(RangeRequest.encode(RangeRequest.fromPartial({ key: Buffer.from('k') })).finish());
    stream.end();
  }
  await expect.poll(() => reads.length).toBe(STREAMS);
  for (const resolve of reads) resolve();
  for (; names.length < STREAMS; turn += 1) await nextTurn();
  return { names, encodedIn };
}

describe('concurrent RangeStream calls whose data is ready at the same time', () => {
  it('encode only one chunk in total per event loop iteration', async () => {
    const { encodedIn } = await readTogether(new RequestLimiter());
    expect(new Set(encodedIn).size).toBe(STREAMS);
  });

  it('fail with RESOURCE_EXHAUSTED, before encoding, if their chunk would exceed the shared memory limit', async () => {
    const limiter = new RequestLimiter();
    const taken = bytesHeldMax - 2.5 * VALUE.length;
    limiter.reserve(taken);
    const { names, encodedIn } = await readTogether(limiter);
    expect(encodedIn).toHaveLength(2);
    expect(names.filter((name) => name === 'RESOURCE_EXHAUSTED')).toHaveLength(STREAMS - 2);
    expect(limiter.bytesHeld).toBe(taken);
  });
});
