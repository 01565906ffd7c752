/** Tests lease renewal with slow or hanging members: no lease is lost while some member can renew it in time. */
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../../proto/gen/etcd/lease.ts';
import { describe, expect, it } from 'vitest';
import { noTokens } from '../../../../client/calls/authenticator.ts';
import { momentOf } from '../../../../client/core/lease-deadline.ts';
import { LeaseKeeper } from '../../../../client/calls/stream/lease-keeper.ts';
import { leaseIdFrom } from '../../../../client/core/ids.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';
import { ScriptedMembers, type ScriptedStream } from '../../scripted-streams.ts';

const STEP_MS = 5;

interface Run {
  readonly members: readonly string[];
  /** The TTL of each lease. */
  readonly ttls: readonly number[];
  /** When each lease is granted. Default: at the start. */
  readonly grantedAt?: (place: number) => number;
  readonly untilMs: number;
  /** A member's response time for a renewal that is sent now. Infinity means that the member hangs. */
  readonly delayMs: (member: string, now: number) => number;
}

/** Runs the scenario and returns which leases were lost, and when. */
async function lossesOf({
  members: addresses,
  ttls,
  grantedAt = () => 0,
  untilMs,
  delayMs,
}: Run): Promise<readonly string[]> {
  const clock = new VirtualClock();
  const members = new ScriptedMembers();
  const losses: string[] = [];
  const keeper = new LeaseKeeper({
    connections: members.manager(clock, addresses),
    tokens: noTokens,
    clock,
    random: { below: (bound) => bound - 1 },
  });
  const grant = (place: number, ttlMs: number): void => {
    const granted = { id: leaseIdFrom(BigInt(place + 1)), sent: momentOf(clock), ttlMs };
    const onLost = (): void => void losses.push(`the lease of ${ttlMs} ms after ${clock.now()} ms`);
    keeper.keep(granted, { onRenewed: () => undefined, onRisk: () => undefined, onLost });
  };
  const answer = (stream: ScriptedStream, bytes: Uint8Array): void => {
    const { ID } = LeaseKeepAliveRequest.decode(bytes);
    const TTL = BigInt((ttls[Number(ID) - 1] ?? 0) / 1_000);
    const message = LeaseKeepAliveResponse.fromPartial({ header: { clusterId: 7n }, ID, TTL });
    stream.deliver(LeaseKeepAliveResponse.encode(message).finish());
  };
  const seen = new Map<ScriptedStream, number>();
  for (let now = 0; now < untilMs; now += STEP_MS) {
    for (const [place, ttlMs] of ttls.entries()) if (grantedAt(place) === now) grant(place, ttlMs);
    await clock.advance(STEP_MS);
    for (const stream of members.streams) {
      for (const bytes of stream.sent.slice(seen.get(stream) ?? 0)) {
        const delay = delayMs(stream.member, clock.now());
        if (delay < Infinity) clock.setTimer(() => answer(stream, bytes), delay);
      }
      seen.set(stream, stream.sent.length);
    }
  }
  keeper.close();
  return losses;
}

describe('lease renewal with slow members', () => {
  it.each([
    [2_000, 400],
    [5_000, 900],
    [10_000, 1_800],
  ])('keeps a lease with a ttl of %i ms when every response takes %i ms', async (ttlMs, delayMs) => {
    const slow = { members: ['a:1', 'b:1', 'c:1'], ttls: [ttlMs], untilMs: 30_000, delayMs: () => delayMs };
    expect(await lossesOf(slow)).toEqual([]);
  });

  it.each([[[2_000]], [[2_000, 10_000]], [[3_000, 15_000]]])(
    'loses no lease when one of two members hangs, whenever the hang begins (TTLs %j ms)',
    async (ttls) => {
      for (let hangsAt = 500; hangsAt < 6_000; hangsAt += 250) {
        const delayMs = (member: string, now: number): number => (member === 'a:1' && now >= hangsAt ? Infinity : 0);
        expect(await lossesOf({ members: ['a:1', 'b:1'], ttls, untilMs: 9_000, delayMs })).toEqual([]);
      }
    },
  );

  it('keeps all leases when only one member recovers from an outage', async () => {
    const ttls = [60_000, ...Array.from({ length: 10 }, () => 1_000)];
    const grantedAt = (place: number): number => (place === 0 ? 0 : 30_000 + place * 1_000);
    const delayMs = (member: string, now: number): number => (now < 30_000 || member !== 'a:1' ? Infinity : 0);
    expect(await lossesOf({ members: ['a:1', 'b:1'], ttls, grantedAt, untilMs: 45_000, delayMs })).toEqual([]);
  });
});
