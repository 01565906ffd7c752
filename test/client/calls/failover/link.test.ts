import { HeartbeatFrame, ServingState } from '../../../../proto/gen/quorate/v1/heartbeat.ts';
import { describe, expect, it } from 'vitest';
import { Link } from '../../../../client/calls/failover/link.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';
import { ScriptedMembers } from '../../scripted-streams.ts';

function open(intervalMs = 250) {
  const clock = new VirtualClock();
  const process = clock.process();
  const members = new ScriptedMembers();
  const connections = members.manager(clock);
  const connection = connections.to('a:1');
  const changes: string[] = [];
  const link: Link = new Link({
    connections,
    method: '/Service/Method',
    metadata: {},
    connection,
    clock: process,
    onChange: () => changes.push(`${clock.now()} ${link.state}`),
    onEnd: () => changes.push(`${clock.now()} failed`),
  });
  const stream = members.last;
  const beat = (state: ServingState = ServingState.SERVING, receivedBytes?: bigint) =>
    stream.deliver(HeartbeatFrame.encode({ heartbeat: { memberId: 1n, state, intervalMs, receivedBytes } }).finish());
  beat();
  changes.length = 0;
  return { clock, process, members, connection, link, changes, beat };
}

describe('Link', () => {
  it('is silent 450 ms after a missed heartbeat, and fails after 3 s', async () => {
    const { clock, changes } = open();
    await clock.advance(10_000);
    expect(changes).toEqual(['700 silent', '3250 failed']);
  });

  it('follows the state in the heartbeats', async () => {
    const { clock, changes, beat } = open();
    await clock.advance(800);
    for (const state of [ServingState.LAGGING, ServingState.LEADERLESS, ServingState.SERVING]) beat(state);
    expect(changes).toEqual(['700 silent', '800 lagging', '800 leaderless', '800 serving']);
  });

  it.each([
    [0, '1700 silent'],
    [50_000, '2700 silent'],
  ])('expects a message soon after a request of %i bytes, although the interval is long', async (bytes, change) => {
    const { clock, link, changes } = open(60_000);
    await clock.advance(1_000);
    link.send(new Uint8Array(bytes));
    await clock.advance(2_000);
    expect(changes).toEqual([change]);
  });

  it.each([
    { member: 'works on the request', received: () => 1_000n, state: 'serving' },
    { member: 'receives the request slowly', received: (step: bigint) => step, state: 'serving' },
    { member: 'receives only a part of the request', received: () => 500n, state: 'overdue' },
    { member: 'does not report what it has received', received: () => undefined, state: 'overdue' },
  ])('is $state after 20 s without a response if the member $member', async ({ received, state }) => {
    const { clock, link, beat } = open();
    link.reader = { onMessage: () => undefined, expectsReply: () => true };
    link.markReady();
    link.send(new Uint8Array(1_000));
    for (let step = 1n; step <= 80n; step += 1n) {
      await clock.advance(250);
      beat(ServingState.SERVING, received(step));
    }
    expect(link.state).toBe(state);
  });

  it('detects silence without extra delay after a stall between two checks', async () => {
    const { clock, process, changes } = open();
    await clock.advance(500);
    process.pause();
    await clock.advance(500);
    process.resume();
    await clock.advance(1_000);
    expect(changes).toEqual(['1150 silent']);
  });

  it('blames no member if its timers run before the unread messages after a stall', async () => {
    const { clock, process, link, changes, beat } = open();
    link.expectBy(500);
    process.pause();
    await clock.advance(30_000);
    process.resume();
    await clock.advance(50);
    beat();
    link.expectBy(Infinity);
    await clock.advance(600);
    expect(changes).toEqual([]);
  });

  it.each([
    { traffic: 'parts of a large message', isComplete: false, state: 'serving' },
    { traffic: 'complete messages of another stream', isComplete: true, state: 'silent' },
  ])('is $state while only $traffic arrive', async ({ isComplete, state }) => {
    const { clock, members, connection, link } = open();
    connection.stream('/Service/Other', {}, { onMessage: () => undefined, onEnd: () => undefined });
    for (let step = 0; step < 20; step += 1) {
      members.bytesReceived += 5_050;
      if (isComplete) members.last.deliver(new Uint8Array(5_000));
      await clock.advance(100);
    }
    expect(link.state).toBe(state);
  });
});
