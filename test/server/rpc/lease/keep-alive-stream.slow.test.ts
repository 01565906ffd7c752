/** How a keepalive stream orders and batches its responses. lease-service.slow.test.ts tests it over a real connection. */
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../../proto/gen/etcd/lease.ts';
import { expect, it } from 'vitest';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { decodeMessage, encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import { KeepAliveStream } from '../../../../server/rpc/lease/keep-alive-stream.ts';
import type { MessageBundle } from '../../../../server/rpc/framing/message-bundle.ts';
import { RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';
import { IGNORING_READER, type MessageStream } from '../../../../server/rpc/call/message-stream.ts';
import { noCredentials } from '../open-auth.ts';
import { FakeLeases } from '../fake-leases.ts';

class FakeCall implements MessageStream {
  readonly credentials = noCredentials;
  readonly requiresLeader = false;
  reader = IGNORING_READER;
  readonly writes: bigint[][] = [];
  isBlocking = false;

  write(bundle: MessageBundle): boolean {
    this.writes.push(bundle.messages().map((bytes) => decodeMessage(LeaseKeepAliveResponse, bytes).ID));
    return !this.isBlocking;
  }

  pause(): void {}
  resume(): void {}
  end(): void {}

  renew(id: bigint): void {
    this.reader.message(encodeMessage(LeaseKeepAliveRequest, { ID: id }));
  }
}

function start(onKeepAlive: FakeLeases['onKeepAlive']): FakeCall {
  const leases = new FakeLeases();
  leases.onKeepAlive = onKeepAlive;
  const call = new FakeCall();
  call.reader = new KeepAliveStream(call, {
    leases,
    caller: 0,
    limiter: new RequestLimiter(),
    ended: () => undefined,
  });
  return call;
}

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

it('LeaseKeepAlive batches its responses into one write, in request order', async () => {
  const [first, second] = [Promise.withResolvers<bigint>(), Promise.withResolvers<bigint>()];
  const call = start((id) => (id <= 3n ? first : second).promise);
  for (let id = 1n; id <= 5n; id += 1n) call.renew(id);
  second.resolve(60n);
  await settled();
  expect(call.writes).toEqual([]);
  first.resolve(60n);
  await settled();
  expect(call.writes).toEqual([[1n, 2n, 3n, 4n, 5n]]);
});

it('LeaseKeepAlive sends the responses to earlier renewals before it reports a failed renewal', async () => {
  const held = Promise.withResolvers<void>();
  const call = start(async (id) => {
    await held.promise;
    if (id === 3n) throw new QuorateError('NO_LEADER');
    return 60n;
  });
  for (let id = 1n; id <= 4n; id += 1n) call.renew(id);
  held.resolve();
  await settled();
  expect(call.writes).toEqual([[1n, 2n]]);
});

it('LeaseKeepAlive stops writing under backpressure, and resumes on drain', async () => {
  const call = start(async () => 60n);
  call.isBlocking = true;
  call.renew(1n);
  await settled();
  for (const id of [2n, 3n]) call.renew(id);
  await settled();
  expect(call.writes).toEqual([[1n]]);
  call.reader.drained();
  expect(call.writes).toEqual([[1n], [2n, 3n]]);
});
