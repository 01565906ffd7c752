import { GrantObserveRequest, GrantObserveResponse } from '../../../../proto/gen/quorate/v1/coordination.ts';
import { describe, expect, it } from 'vitest';
import { noTokens } from '../../../../client/calls/authenticator.ts';
import { ObserveStream } from '../../../../client/calls/stream/observe-stream.ts';
import { OpenStreams } from '../../../../client/calls/stream/member-stream.ts';
import { QuorateError } from '../../../../client/core/quorate-error.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';
import { ScriptedMembers } from '../../scripted-streams.ts';

class Setup {
  readonly clock = new VirtualClock();
  readonly members = new ScriptedMembers();
  readonly openStreams = new OpenStreams();
  refresh = (): Promise<void> => Promise.resolve();
  readonly stream = new ObserveStream(
    Buffer.from('n'),
    {
      connections: this.members.manager(this.clock),
      tokens: { ...noTokens, refresh: () => this.refresh() },
      clock: this.clock,
      random: { below: () => 0 },
      openStreams: this.openStreams,
      history: { saw: () => undefined },
      onReconnect: () => undefined,
    },
    () => Promise.reject(new QuorateError('UNAVAILABLE')),
  );

  /** The `change` that the client sent on the latest stream. */
  get seen(): number {
    return Number(GrantObserveRequest.decode(this.members.last.sent[0] ?? new Uint8Array(0)).change);
  }

  deliver(change: number, ...tokens: readonly number[]): void {
    const granted = tokens.map((token) => ({ attempt: `a${token}`, token: BigInt(token) }));
    const queue = { name: Buffer.from('n'), change: BigInt(change), granted };
    this.members.last.deliver(GrantObserveResponse.encode(GrantObserveResponse.fromPartial({ queue })).finish());
  }

  async next(): Promise<string> {
    const observed = await this.stream.next();
    return observed === undefined ? 'over' : `${observed.change}: ${observed.holders.map(({ token }) => token).join()}`;
  }
}

describe('ObserveStream (follows the holders of a lock or election)', () => {
  it('yields only the latest state, and never an older one', async () => {
    const setup = new Setup();
    setup.deliver(3, 1);
    setup.deliver(5, 2);
    expect(await setup.next()).toBe('5: 2');
    setup.deliver(4, 1);
    setup.deliver(5, 2);
    setup.deliver(6);
    expect(await setup.next()).toBe('6: ');
  });

  it('requests the current state from the next member, so that its response shows that it is alive', async () => {
    const setup = new Setup();
    setup.deliver(7, 1);
    setup.members.last.end();
    await setup.clock.advance(10);
    expect(setup.members.streams.map(({ member }) => member)).toEqual(['a:1', 'b:1']);
    expect(setup.seen).toBe(0);
    setup.members.last.deliver(Uint8Array.of(0xff));
    await setup.clock.advance(100);
    expect(setup.members.streams).toHaveLength(3);
  });

  it('refreshes a rejected auth token, and fails if the login is rejected', async () => {
    const setup = new Setup();
    const end = { name: 'UNAUTHENTICATED', text: 'etcdserver: invalid auth token', wasSent: true } as const;
    setup.members.last.end(end);
    await setup.clock.advance(1);
    expect(setup.members.streams.map(({ member }) => member)).toEqual(['a:1', 'a:1']);
    // No member is reachable for a token refresh.
    setup.refresh = () => Promise.reject(new QuorateError('UNAVAILABLE'));
    setup.members.last.end(end);
    await setup.clock.advance(10);
    expect(setup.members.streams).toHaveLength(3);
    setup.refresh = () => Promise.reject(new QuorateError('AUTHENTICATION_FAILED'));
    setup.members.last.end(end);
    await expect(setup.next()).rejects.toMatchObject({ code: 'AUTHENTICATION_FAILED' });
  });

  it('rejects on a non-retryable status, and finishes on end()', async () => {
    const setup = new Setup();
    setup.members.last.end({ name: 'UNIMPLEMENTED', text: 'x', wasSent: true });
    await expect(setup.next()).rejects.toMatchObject({ code: 'UNIMPLEMENTED' });
    const other = new Setup();
    const next = other.next();
    other.stream.end();
    expect(await next).toBe('over');
    expect(other.clock.pendingTimers).toBe(0);
  });
});
