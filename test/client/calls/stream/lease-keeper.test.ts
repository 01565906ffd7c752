import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../../proto/gen/etcd/lease.ts';
import { describe, expect, it } from 'vitest';
import type { KeptLease } from '../../../../client/calls/stream/kept-lease.ts';
import { QuorateError } from '../../../../client/core/quorate-error.ts';
import { momentOf } from '../../../../client/core/lease-deadline.ts';
import { LeaseKeeper } from '../../../../client/calls/stream/lease-keeper.ts';
import { leaseIdFrom } from '../../../../client/core/ids.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';
import { ScriptedMembers, type ScriptedStream } from '../../scripted-streams.ts';

/** A virtual clock that can simulate a suspend, after which the wall clock is ahead of the monotonic clock. */
class SleepingClock extends VirtualClock {
  sleptMs = 0;
  /** Time during which the event loop was blocked, so that no timer ran. */
  blockedMs = 0;
  override now(): number {
    return super.now() + this.blockedMs;
  }
  override wallTime(): number {
    return this.now() + this.sleptMs;
  }
}

class Setup {
  readonly clock = new SleepingClock();
  readonly members = new ScriptedMembers();
  readonly events: string[] = [];
  refreshes = 0;
  loginError: QuorateError | undefined;
  token: string | undefined;
  readonly keeper = new LeaseKeeper({
    connections: this.members.manager(this.clock),
    tokens: {
      metadata: (): Record<string, string> => (this.token === undefined ? {} : { token: this.token }),
      refresh: async () => {
        this.refreshes += 1;
        if (this.loginError !== undefined) throw this.loginError;
      },
    },
    logger: { warn: (message) => this.events.push(message) },
    clock: this.clock,
    random: { below: (bound) => bound - 1 },
  });

  keep(id = 1n, ttlMs = 9_000, reconnectMs?: number): KeptLease {
    const granted = { id: leaseIdFrom(id), sent: momentOf(this.clock), ttlMs };
    return this.keeper.keep(
      { ...granted, reconnectMs },
      {
        onRenewed: (marginMs) => this.events.push(`${this.clock.now()} ${id} renewed, ${marginMs} left`),
        onRisk: (remainingMs) => this.events.push(`${this.clock.now()} ${id} at risk, ${remainingMs} left`),
        onLost: () => this.events.push(`${this.clock.now()} ${id} lost`),
      },
    );
  }

  requested(stream: ScriptedStream = this.members.last): readonly bigint[] {
    return stream.sent.map((bytes) => LeaseKeepAliveRequest.decode(bytes).ID);
  }

  bindingEpoch: string | undefined;

  answer(id: bigint, ttl = 9n, stream: ScriptedStream = this.members.last): void {
    const answer = { ID: id, TTL: ttl, bindingEpoch: this.bindingEpoch };
    stream.deliver(LeaseKeepAliveResponse.encode(LeaseKeepAliveResponse.fromPartial(answer)).finish());
  }
}

describe("LeaseKeeper (the SDK's keepalive loop)", () => {
  it('sends the next keepalive TTL/3 after it sent the last acknowledged one', async () => {
    const setup = new Setup();
    const lease = setup.keep();
    await setup.clock.advance(2_999);
    expect(setup.members.streams.length).toBe(0);
    await setup.clock.advance(1);
    expect(setup.requested()).toEqual([1n]);
    await setup.clock.advance(900);
    setup.answer(1n);
    expect(lease.remainingMs).toBe(8_910 - 900);
    await setup.clock.advance(2_100);
    expect(setup.requested()).toEqual([1n, 1n]);
    expect(setup.events).toEqual(['3900 1 renewed, 5010 left']);
  });

  it('renews all leases over one stream', async () => {
    const setup = new Setup();
    for (const id of [1n, 2n, 3n]) setup.keep(id);
    await setup.clock.advance(3_000);
    expect(setup.members.streams.length).toBe(1);
    expect(setup.requested()).toEqual([1n, 2n, 3n]);
  });

  it.each([
    { winner: 0, sentAt: 6_000 },
    { winner: 1, sentAt: 7_500 },
  ])('repeats an overdue keepalive on a second stream, and keeps stream $winner if it responds first', async (row) => {
    const setup = new Setup();
    const lease = setup.keep();
    await setup.clock.advance(3_000);
    setup.answer(1n);
    await setup.clock.advance(4_600);
    const { streams } = setup.members;
    expect(streams.map(({ member, isOver }) => [member, isOver])).toEqual([
      ['a:1', false],
      ['b:1', false],
    ]);
    setup.answer(1n, 9n, streams[row.winner]);
    expect(lease.remainingMs).toBe(row.sentAt + 8_910 - 7_600);
    expect(streams.filter(({ isOver }) => !isOver)).toEqual([streams[row.winner]]);
  });

  it('fails over to another member when the stream breaks', async () => {
    const setup = new Setup();
    setup.keep();
    await setup.clock.advance(3_000);
    setup.members.last.end();
    await setup.clock.advance(1);
    expect(setup.members.streams.map(({ member }) => member)).toEqual(['a:1', 'b:1']);
    expect(setup.requested()).toEqual([1n]);
  });

  it('loses only the lease whose renewal is denied, and keeps renewing the others', async () => {
    const setup = new Setup();
    for (const id of [1n, 2n, 3n]) setup.keep(id);
    await setup.clock.advance(3_000);
    setup.answer(1n);
    setup.members.last.end({ name: 'PERMISSION_DENIED', text: 'etcdserver: permission denied', wasSent: true });
    await setup.clock.advance(1);
    expect(setup.requested()).toEqual([3n]);
    expect(setup.events).toEqual(['3000 1 renewed, 5910 left', '3000 2 lost']);
  });

  it('backs off token refreshes while every token is rejected', async () => {
    const setup = new Setup();
    setup.keep(1n, 60_000);
    const end = { name: 'UNAUTHENTICATED', text: 'etcdserver: invalid auth token', wasSent: true } as const;
    setup.members.onStream = (stream) => void setup.clock.setTimer(() => stream.end(end), 1);
    await setup.clock.advance(30_000);
    expect([setup.refreshes > 5, setup.refreshes < 25]).toEqual([true, true]);
  });

  it('reports an unrenewed lease at risk after 2/3 of its TTL, and lost before it can expire', async () => {
    const setup = new Setup();
    const lease = setup.keep();
    setup.members.onStream = (stream) => queueMicrotask(() => stream.end());
    await setup.clock.advance(8_909);
    expect(lease.state).toBe('held');
    await setup.clock.advance(1);
    expect(lease.state).toBe('lost');
    expect(setup.events).toEqual(['6000 1 at risk, 2910 left', '8910 1 lost']);
    expect(setup.keeper.leases).toEqual([]);
  });

  it('detects an expired lease when its state is read, even if the event loop was blocked', async () => {
    const setup = new Setup();
    const lease = setup.keep();
    setup.clock.blockedMs = 8_910;
    expect(lease.state).toBe('lost');
    expect(setup.events).toEqual(['8910 1 lost']);
  });

  it('reports a lease as lost when the server responds with TTL 0', async () => {
    const setup = new Setup();
    const lease = setup.keep();
    await setup.clock.advance(3_000);
    setup.answer(1n, 0n);
    expect(lease.state).toBe('lost');
    expect(setup.events).toEqual(['3000 1 lost']);
    // No lease is left, so the stream is closed.
    expect(setup.members.last.isOver).toBe(true);
  });

  it('counts the TTL from when the keepalive was sent, and ignores an unsolicited response', async () => {
    const setup = new Setup();
    const lease = setup.keep();
    setup.keep(2n);
    await setup.clock.advance(3_000);
    setup.answer(2n);
    setup.answer(2n);
    await setup.clock.advance(500);
    setup.answer(1n);
    expect(lease.remainingMs).toBe(8_410);
    expect(setup.events.length).toBe(2);
  });

  it('matches a response to the oldest pending keepalive', async () => {
    const setup = new Setup();
    const lease = setup.keep(1n, 60_000);
    await setup.clock.advance(20_000);
    await setup.clock.advance(900);
    setup.keeper.verify(lease);
    expect(setup.requested()).toEqual([1n]);
    setup.answer(1n, 60n);
    expect(lease.remainingMs).toBe(59_400 - 900);
  });

  it('sends one keepalive at once to verify a lease after a system suspend', async () => {
    const setup = new Setup();
    const lease = setup.keep();
    await setup.clock.advance(3_000);
    setup.answer(1n);
    setup.clock.sleptMs = 60_000;
    await setup.clock.advance(100);
    expect(lease.state).toBe('atRisk');
    expect(lease.remainingMs).toBe(0);
    setup.keeper.verify(lease);
    setup.keeper.verify(lease);
    expect(setup.requested()).toEqual([1n, 1n]);
    setup.answer(1n);
    expect(lease.state).toBe('held');
  });

  it('stops renewing a released lease, and all leases on close()', async () => {
    const setup = new Setup();
    const lease = setup.keep();
    setup.keep(2n);
    setup.keeper.release(lease);
    await setup.clock.advance(3_000);
    expect(setup.requested()).toEqual([2n]);
    setup.keeper.close();
    await setup.clock.advance(60_000);
    expect(setup.events).toEqual([]);
    expect(setup.members.streams.length).toBe(1);
  });

  it('fails over to another member after a malformed response', async () => {
    const setup = new Setup();
    setup.keep();
    await setup.clock.advance(3_000);
    setup.members.last.deliver(Uint8Array.of(0xff));
    await setup.clock.advance(100);
    expect(setup.members.last.member).toBe('b:1');
    expect(setup.requested()).toEqual([1n]);
  });

  it('reports a lease that expired during a system suspend within a second, whatever its TTL', async () => {
    const setup = new Setup();
    setup.members.onStream = () => undefined;
    setup.keep(1n, 600_000);
    await setup.clock.advance(100);
    setup.clock.sleptMs = 3_600_000;
    await setup.clock.advance(1_000);
    expect(setup.requested()).toEqual([1n]);
    setup.answer(1n, 0n);
    expect(setup.events).toEqual(['1100 1 lost']);
  });
});

describe('a releaseOnDisconnect lease (revoked a grace period after its stream breaks)', () => {
  async function renewed(bindingEpoch: string | undefined): Promise<{ setup: Setup; lease: KeptLease }> {
    const setup = Object.assign(new Setup(), { bindingEpoch });
    const lease = setup.keep(1n, 9_000, 500);
    await setup.clock.advance(1);
    setup.answer(1n);
    await setup.clock.advance(1);
    if (bindingEpoch !== undefined) setup.answer(1n);
    return { setup, lease };
  }

  it('is reported as lost before the grace period ends if every reconnect fails', async () => {
    const { setup, lease } = await renewed('1.1');
    for (let attempt = 0; attempt < 45; attempt += 1) {
      expect(lease.state).toBe('held');
      setup.members.last.end();
      await setup.clock.advance(10);
    }
    expect(setup.events.at(-1)).toBe('452 1 lost');
    expect(setup.members.streams.length).toBeGreaterThan(10);
    expect(setup.members.streams.length).toBeLessThan(20);
  });

  it('skips an unresponsive member when it reconnects, and is renewed within the grace period', async () => {
    const { setup, lease } = await renewed('1.1');
    setup.members.last.end();
    await setup.clock.advance(300);
    expect([lease.isDisconnected, setup.members.streams.length]).toEqual([true, 3]);
    setup.answer(1n);
    await setup.clock.advance(1_000);
    expect([lease.isDisconnected, lease.state]).toEqual([false, 'held']);
  });

  it('stays held if the member that it reconnects to responds late in the grace period', async () => {
    const { setup, lease } = await renewed('1.1');
    setup.members.last.end();
    await setup.clock.advance(10);
    const { last } = setup.members;
    setup.members.bytesReceived += 9;
    await setup.clock.advance(400);
    setup.answer(1n, 9n, last);
    expect([lease.isDisconnected, lease.state]).toEqual([false, 'held']);
  });

  it('enters the grace period only when the stream breaks, not when a keepalive times out', async () => {
    const { setup, lease } = await renewed('1.1');
    const bound = setup.members.last;
    await setup.clock.advance(4_600);
    expect([lease.isDisconnected, setup.members.streams.length]).toEqual([false, 2]);
    bound.end();
    await setup.clock.advance(450);
    expect(lease.state).toBe('lost');
  });

  it.each(['renewal', 'release', 'close'])(
    'keeps a timed-out stream open to avoid revocation, and closes it on %s',
    async (event) => {
      const { setup, lease } = await renewed('1.1');
      const bound = setup.members.last;
      await setup.clock.advance(4_600);
      expect(bound.isOver).toBe(false);
      // The first renewal on the new stream was also sent on the old one, and has bound the lease to it again.
      if (event === 'renewal') {
        setup.answer(1n);
        await setup.clock.advance(1);
        expect(bound.isOver).toBe(false);
        setup.answer(1n);
      } else if (event === 'release') setup.keeper.release(lease);
      else setup.keeper.close();
      await setup.clock.advance(1);
      expect([bound.isOver, lease.isDisconnected]).toEqual([true, false]);
    },
  );

  it.each([
    { reconnectMs: 500, token: 't', refreshes: 3 },
    { reconnectMs: 500, token: undefined, refreshes: 0 },
    { reconnectMs: undefined, token: 't', refreshes: 0 },
  ])(
    'keeps an existing auth token fresh for fast reconnects ($refreshes logins, grace $reconnectMs, token $token)',
    async (row) => {
      const setup = Object.assign(new Setup(), { token: row.token });
      setup.keep(1n, 3_600_000, row.reconnectMs);
      await setup.clock.advance(600_000);
      expect(setup.refreshes).toBe(row.refreshes);
    },
  );

  it('logs a warning if its periodic auth token refresh fails', async () => {
    const setup = Object.assign(new Setup(), { token: 't', loginError: new QuorateError('AUTHENTICATION_FAILED') });
    setup.keep(1n, 3_600_000, 500);
    await setup.clock.advance(60_000);
    expect(setup.events).toEqual([expect.stringContaining(setup.loginError.message)]);
  });

  it('counts a system suspend toward the grace period', async () => {
    const { setup, lease } = await renewed('1.1');
    setup.members.last.end();
    setup.clock.sleptMs = 500;
    expect(lease.state).toBe('atRisk');
  });

  it('stays held after a stream break if the server does not support releaseOnDisconnect', async () => {
    const { setup, lease } = await renewed(undefined);
    setup.members.last.end();
    await setup.clock.advance(1_000);
    expect(lease.state).toBe('held');
  });
});
