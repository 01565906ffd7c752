/** A member refuses peers below the floor: in the handshake of either direction, before a join, and before a bootstrap. */
import { PeerFrame } from '../../../proto/gen/quorate/internal/peer.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { bootstrapRefusal, checkClusterRelease } from '../../../server/bootstrap/peer-releases.ts';
import { systemClock as clock } from '../../../server/lib/clock.ts';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { IGNORING_READER } from '../../../server/rpc/call/message-stream.ts';
import { UNLIMITED } from '../../../server/rpc/call/partial-message.ts';
import { MethodRegistry } from '../../../server/rpc/call/registry.ts';
import { encodeMessage } from '../../../server/rpc/framing/codec.ts';
import { GrpcJsServer } from '../../../server/rpc/grpc-js/server.ts';
import { Listeners } from '../../../server/rpc/listener/listeners.ts';
import { EXCHANGE_PATH } from '../../../server/rpc/peer/peer-client.ts';
import { hello, helloRefusal } from '../../../server/rpc/peer/peer-frames.ts';
import { GrpcPeerTransport } from '../../../server/rpc/peer/peer-transport.ts';
import { decodeDescription, encodeDescription } from '../../../server/storage/codec/description.ts';

const clusterId = 7n;
const REFUSAL = /member 2 runs a release before 0\.11\.0 .*stop all members, upgrade them together/;
const helloOfPeer = (level: number) => ({ ...hello({ clusterId, memberId: 2n }, 1n, 'control'), level });

/** Starts member 2, which responds to every handshake with `level`. Returns its URL. */
async function peerAt(level: number): Promise<string> {
  const methods = new MethodRegistry();
  const reply = encodeMessage(PeerFrame, { frame: { $case: 'hello', value: helloOfPeer(level) } });
  methods.streams.set(EXCHANGE_PATH, (stream) => ({ ...IGNORING_READER, message: () => void stream.write(reply) }));
  const server = new GrpcJsServer({ methods, clock, receiveBytesMax: 1_024, budget: UNLIMITED, streamsMax: 10 });
  const listeners = new Listeners({
    clock,
    logger: silentLogger,
    isPeerPort: true,
    onConnection: (socket) => server.accept(socket),
  });
  onTestFinished(() => {
    listeners.stopListening();
    listeners.destroyConnections();
    server.close();
  });
  const [listening] = await listeners.listen([endpointUrl('127.0.0.1', 0)]);
  return listening?.url ?? '';
}

/** Starts the transport of member 1. */
async function startMember(peers: ReadonlyMap<bigint, readonly string[]>) {
  const warnings: string[] = [];
  const logger = {
    ...silentLogger,
    warn: (_: string, facts?: object) => void warnings.push(Object.values(facts ?? {}).join()),
  };
  const listen = [endpointUrl('127.0.0.1', 0)];
  const transport = new GrpcPeerTransport({ identity: { clusterId, memberId: 1n }, listen, peers, clock, logger });
  onTestFinished(() => transport.stop());
  await transport.listen();
  const ignore = (): void => undefined;
  await transport.start({ receive: ignore, exited: ignore, unreachable: ignore, receiveSnapshot: async () => 0 });
  return { transport, warnings };
}

describe('the peer handshake', () => {
  it('refuses a caller below the floor', () => {
    const refusalAt = (level: number) => helloRefusal(helloOfPeer(level), { clusterId, memberId: 1n }, () => false);
    expect([9, 10, 11].map(refusalAt)).toEqual([expect.stringMatching(REFUSAL), undefined, undefined]);
  });

  it('refuses a dialed peer below the floor, and reports why', async () => {
    const { transport, warnings } = await startMember(new Map([[2n, [await peerAt(9)]]]));
    await expect.poll(() => transport.problemOf(2n)).toMatch(REFUSAL);
    expect([transport.levelOf(2n), warnings]).toEqual([undefined, [expect.stringMatching(REFUSAL)]]);
  });
});

describe('a member without data', () => {
  const url = 'http://b:2380';
  const withoutLevel = { clusterId, members: [], bootstrapDisks: new Map([[2n, 'seed-ab+level9@5']]) };

  it('refuses to join or to bootstrap with a peer that describes no level', () => {
    expect(() => checkClusterRelease(url, withoutLevel)).toThrow(`the member at ${url} runs a release before 0.11.0`);
    expect(bootstrapRefusal(2n, withoutLevel)).toMatch(REFUSAL);
  });

  it('accepts an upgraded peer that has kept its disk ID', () => {
    const description = decodeDescription(encodeDescription(withoutLevel));
    expect(() => checkClusterRelease(url, description)).not.toThrow();
    expect(bootstrapRefusal(2n, description)).toBeUndefined();
  });
});
