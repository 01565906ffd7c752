/** Tests when unreachable members of a StatefulSet are removed, and how they affect readiness. */
import { expect, it } from 'vitest';
import { parseEndpointUrl } from '../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { MissingMembers } from '../../../server/membership/missing-members.ts';
import type { Scale } from '../../../server/membership/stateful-set.ts';
import { helloRefusal, hello, REMOVED } from '../../../server/rpc/peer/peer-frames.ts';
import type { MemberInfo } from '../../../server/state/model/result.ts';
import { VirtualClock } from '../node/virtual-clock.ts';

const scale = (replicas: number, isDeleted = false): Scale => ({ firstNumber: 0, replicas, isDeleted });
const pod = (ordinal: number, more: Partial<MemberInfo> = {}): MemberInfo => ({
  id: BigInt(ordinal + 1),
  name: `q-${ordinal}`,
  peerUrls: [`http://q-${ordinal}.peers:2380`],
  clientUrls: [],
  ...more,
});

/** Runs the member q-0, which leads and is connected to q-1 and q-2. The last of `scales` is returned repeatedly. */
function setUp(scales: readonly (Scale | Error)[], others = [pod(3), pod(4)]) {
  const clock = new VirtualClock();
  const state = { members: [pod(0), pod(1), pod(2), ...others], connected: [2n, 3n], reads: 0 };
  const removed: bigint[] = [];
  const voters = state.members.map(({ id }) => id);
  const node = { id: 1n, leader: 1n, core: { conf: { voters } }, machine: { members: () => state.members } };
  const initialAdvertisePeerUrls = [parseEndpointUrl('https://q-0.peers:2380')];
  const missing = new MissingMembers({
    config: { name: 'q-0', initialAdvertisePeerUrls, leavesOnScaleDown: true },
    node,
    transport: { levelOf: (id) => (state.connected.includes(id) ? 1 : undefined) },
    member: {
      changeMember: async ({ id }) => {
        removed.push(id);
        state.members = state.members.filter((member) => member.id !== id);
        return [];
      },
    },
    readScale: async () => {
      const response = scales[Math.min(state.reads, scales.length - 1)] as Scale | Error;
      state.reads += 1;
      if (response instanceof Error) throw response;
      return response;
    },
    clock,
    logger: silentLogger,
  });
  missing.start();
  return { clock, state, node, missing, removed };
}

it('after a StatefulSet scale-down, the leader removes the members without pods and becomes ready', async () => {
  const { clock, state, missing, removed } = setUp([scale(3)], [pod(3), pod(4, { name: '' })]);
  expect(missing.readiness(true).problem).toContain('reading the StatefulSet');
  await clock.advance(4_000);
  expect([removed, missing.readiness(true).problem]).toEqual([[], expect.stringMatching(/no pod: .*q-3/)]);
  await clock.advance(60_000);
  expect([removed, missing.readiness(true), state.reads]).toEqual([
    [4n, 5n],
    { name: 'members', problem: undefined },
    3,
  ]);
});

it.each<[string, Scale | Error, MemberInfo]>([
  ['its pod should exist', scale(4), pod(3)],
  ['the StatefulSet has no replicas', scale(0), pod(3)],
  ['the StatefulSet is being deleted', scale(3, true), pod(3)],
  ['the API cannot be read', new Error('403'), pod(3)],
  ['it belongs to another Service', scale(3), pod(3, { peerUrls: ['http://q-3.peers.other:2380'] })],
  ['it belongs to another StatefulSet', scale(3), pod(3, { name: 'r-3', peerUrls: ['http://r-3.peers:2380'] })],
])(
  'an unreachable voter stays in the cluster unless Kubernetes confirms a scale-down (case: %s)',
  async (_, response, other) => {
    const { clock, state, missing, removed } = setUp([response], [other]);
    await clock.advance(1_000);
    expect(missing.readiness(true)).toEqual({ name: 'members', note: `unreachable voters: ${other.name}` });
    await clock.advance(59_000);
    expect(removed).toEqual([]);
    expect(state.reads).toBeLessThanOrEqual(12);
  },
);

it('automatic removal of scaled-down members stops when the StatefulSet is scaled back up', async () => {
  const { clock, removed } = setUp([scale(3), scale(3), scale(5)]);
  await clock.advance(60_000);
  expect(removed).toEqual([4n]);
});

it('a follower that has passed its readiness check stays ready when a scale-down disconnects other members', async () => {
  const { clock, state, node, missing, removed } = setUp([scale(3)]);
  node.leader = 2n;
  state.connected = [2n, 3n, 4n, 5n];
  await clock.advance(10_000);
  expect(missing.readiness(true).problem).toBeUndefined();
  state.connected = [2n, 3n];
  await clock.advance(60_000);
  expect([missing.readiness(true).problem, state.reads, removed]).toEqual([undefined, 0, []]);
});

it('a starting follower removes the members of scaled-down pods itself if the leader has not done so in time', async () => {
  const { clock, node, removed } = setUp([scale(3)]);
  node.leader = 2n;
  await clock.advance(14_000);
  expect(removed).toEqual([]);
  await clock.advance(6_000);
  expect(removed).toEqual([4n, 5n]);
});

it('the peer handshake notifies a removed member of its removal, even if it addresses the peer by an outdated ID', () => {
  const toFormerPeer = hello({ clusterId: 7n, memberId: 4n }, 1n, 'control');
  expect(helloRefusal(toFormerPeer, { clusterId: 7n, memberId: 9n }, (id) => id === 4n)).toContain(REMOVED);
});
