import { RangeStreamResponse } from '../../../../proto/gen/etcd/kv.ts';
import { describe, expect, it } from 'vitest';
import { type RangeStreamDeps, streamRange } from '../../../../client/calls/stream/range-stream.ts';
import type { Connection, StreamHandler } from '../../../../client/transport/transport.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';

/** Starts a stream, and reads the only chunk that the member sends. A `header` marks it as the last. */
async function afterFirstChunk(header?: { revision: bigint }) {
  const rangeResponse = { header, kvs: [{ key: Buffer.from('k') }] };
  const chunk = RangeStreamResponse.encode(RangeStreamResponse.fromPartial({ rangeResponse })).finish();
  const clock = new VirtualClock();
  const call = { isCanceled: false };
  const stream: Connection['stream'] = (_method, _metadata, handler: StreamHandler) => ({
    send: () => queueMicrotask(() => handler.onMessage(chunk)),
    pause: () => undefined,
    resume: () => undefined,
    cancel() {
      call.isCanceled = true;
      handler.onEnd({ name: 'CANCELLED', text: '', wasSent: true });
    },
  });
  const deps = {
    clock,
    rotation: { current: 'a:1' },
    connectionTo: () => ({ stream }),
    tokens: { metadata: () => ({}) },
    namespaceLength: 0,
    timeoutMs: 10_000,
    closed: new AbortController().signal,
  } as unknown as RangeStreamDeps;
  const chunks = streamRange(deps, new Uint8Array(0), {});
  expect(await chunks.next()).toMatchObject({ done: false });
  return { clock, call, chunks };
}

describe("the SDK's RangeStream reader", () => {
  it('gives up after waiting 2 seconds for a chunk, not counting the time that the consumer spends', async () => {
    const { clock, call, chunks } = await afterFirstChunk();
    await clock.advance(30_000);
    const next = chunks.next();
    await clock.advance(0);
    await clock.advance(1_900);
    expect(call.isCanceled).toBe(false);
    await clock.advance(200);
    expect(await next).toMatchObject({ done: true });
  });

  it('gives the server 2 seconds to end the stream after the last chunk, and then cancels it', async () => {
    const { clock, call, chunks } = await afterFirstChunk({ revision: 1n });
    await chunks.return();
    expect(call.isCanceled).toBe(false);
    await clock.advance(2_001);
    expect(call.isCanceled).toBe(true);
  });

  it('cancels the stream if the consumer reads no chunk for a minute', async () => {
    const { clock, call } = await afterFirstChunk();
    await clock.advance(60_001);
    expect(call.isCanceled).toBe(true);
  });
});
