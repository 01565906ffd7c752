/** FetchState: which senders may download a member's state, and how each side handles a disconnect. */
import { afterEach, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { hello } from '../../../../server/rpc/peer/peer-frames.ts';
import { GrpcPeerTransport } from '../../../../server/rpc/peer/peer-transport.ts';
import { fetchState } from '../../../../server/rpc/peer/state-fetch.ts';
import { grpcServer } from '../server-under-test.ts';

const CLUSTER = 7n;
let leader: GrpcPeerTransport | undefined;
let closed = 0;

afterEach(async () => {
  await leader?.stop();
  closed = 0;
});

/** Starts member 1 with a snapshot of `count` chunks of 100 kB. Its only peer is member 2. */
async function listen(count: number, problem?: string): Promise<string> {
  let given = 0;
  leader = new GrpcPeerTransport({
    grpcServer,
    identity: { clusterId: CLUSTER, memberId: 1n },
    listen: [endpointUrl('127.0.0.1', 0)],
    peers: new Map([[2n, []]]),
    openState: async () => {
      if (problem !== undefined) throw new Error(problem);
      return {
        nextChunk: async () => (given === count ? undefined : Buffer.alloc(100_000, (given += 1))),
        close: async () => void (closed += 1),
      };
    },
    clock: systemClock,
    logger: silentLogger,
  });
  await leader.listen();
  return leader.listening[0]?.url ?? '';
}

function fetch(url: string, take: (chunk: Buffer) => Promise<void>, from = 2n, clusterId = CLUSTER): Promise<void> {
  const greeting = hello({ clusterId, memberId: from }, 1n, 'state');
  return fetchState({ url, certificates: undefined }, greeting, take, systemClock);
}

it('the peer RPC FetchState streams all snapshot chunks in order to a slow reader', async () => {
  const url = await listen(60);
  const taken: (number | undefined)[] = [];
  await fetch(url, async (chunk) => {
    expect(chunk).toHaveLength(100_000);
    taken.push(chunk[0]);
    await new Promise((resolve) => setImmediate(resolve));
  });
  expect(taken).toEqual(Array.from({ length: 60 }, (_, place) => place + 1));
  expect(closed).toBe(1);
});

it.each([
  ['a non-member', 9n, CLUSTER, 'the sender is not a member'],
  ['a member of another cluster', 2n, 8n, 'cluster id mismatch: 8'],
])('the peer RPC FetchState (snapshot download) rejects %s', async (_, from, clusterId, reason) => {
  const url = await listen(1);
  const taken: Buffer[] = [];
  await expect(fetch(url, async (chunk) => void taken.push(chunk), from, clusterId)).rejects.toThrow(reason);
  expect(taken).toEqual([]);
});

it('the peer RPC FetchState (snapshot download) fails on a member that is not the leader', async () => {
  await expect(fetch(await listen(1, 'does not lead'), async () => undefined)).rejects.toThrow('does not lead');
});

it('the peer RPC FetchState closes the snapshot if the receiver fails', async () => {
  const url = await listen(10_000);
  await expect(fetch(url, () => Promise.reject(new Error('the disk is full')))).rejects.toThrow('the disk is full');
  await expect.poll(() => closed).toBe(1);
});
