import { expect, it } from 'vitest';
import { type RangeStreamDeps, streamRange } from '../../../../client/calls/stream/range-stream.ts';
import type { Connection } from '../../../../client/transport/transport.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';

it("the SDK's RangeStream reader logs a malformed response, cancels the stream and ends", async () => {
  const events: string[] = [];
  const truncated = Uint8Array.of(0x0a, 0x7f);
  const stream: Connection['stream'] = (_method, _metadata, handler) => ({
    send: () => queueMicrotask(() => handler.onMessage(truncated)),
    pause: () => undefined,
    resume: () => undefined,
    cancel: () => void events.push('canceled'),
  });
  const deps = {
    clock: new VirtualClock(),
    logger: { warn: (text: string) => events.push(text) },
    rotation: { current: 'a:1' },
    connectionTo: () => ({ stream }),
    tokens: { metadata: () => ({}) },
    namespaceLength: 0,
    closed: new AbortController().signal,
  } as unknown as RangeStreamDeps;
  expect(await streamRange(deps, new Uint8Array(0), { timeout: 1_000 }).next()).toMatchObject({ done: true });
  expect(events).toEqual([expect.stringContaining('cannot decode a RangeStream response from a:1'), 'canceled']);
});
