import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { GrpcPeerTransport } from '../../../../server/rpc/peer/peer-transport.ts';
import { FaultProxy } from '../../../harness/fault-proxy.ts';

async function listening(memberId: bigint, peers: ReadonlyMap<bigint, readonly string[]>): Promise<GrpcPeerTransport> {
  const deps = { identity: { memberId, clusterId: 7n }, listen: [endpointUrl('127.0.0.1', 0)], peers };
  const transport = new GrpcPeerTransport({ ...deps, clock: systemClock, logger: silentLogger });
  await transport.listen();
  return transport;
}

it("a snapshot transfer succeeds if the receiver's responses are delayed by 5 s", async () => {
  const receiver = await listening(2n, new Map([[1n, ['http://127.0.0.1:1']]]));
  const proxy = await FaultProxy.start(`127.0.0.1:${receiver.listening[0]?.port}`);
  const sender = await listening(1n, new Map([[2n, [`http://${proxy.endpoint}`]]]));
  const unused = { receive: () => undefined, exited: () => undefined, unreachable: () => undefined };
  await sender.start({ ...unused, receiveSnapshot: () => Promise.reject(new Error('none is sent')) });
  await receiver.start({
    ...unused,
    async receiveSnapshot({ chunks }) {
      for await (const _ of chunks) proxy.hold('toClient');
      return 9;
    },
  });
  const chunks = [Buffer.from('a')];
  const sending = sender.sendSnapshot(2n, { term: 1, nextChunk: async () => chunks.shift() });
  await Promise.all([expect(sending).resolves.toBe(9), delay(5_000).then(() => proxy.resume())]);
  await Promise.all([sender.stop(), receiver.stop(), proxy.stop()]);
});
