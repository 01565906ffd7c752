import { describe, expect, it } from 'vitest';
import { readHeartbeat } from '../../../../client/wire/heartbeat-wire.ts';
import { moveClients, MOVING_STREAMS_MAX } from '../../../../server/bootstrap/move-clients.ts';
import type { ServingState } from '../../../../server/member/member.ts';
import { Heartbeats, HEARTBEATS_PER_SECOND_MAX } from '../../../../server/rpc/call/heartbeats.ts';
import { IGNORING_READER, type ServeStream } from '../../../../server/rpc/call/message-stream.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';
import { noCredentials } from '../open-auth.ts';

function start() {
  const clock = new VirtualClock();
  const listeners: (() => void)[] = [];
  const member = {
    servingState: 'serving' as ServingState,
    expectsLeader: true,
    onServingChange: (listener: (state: ServingState) => void) => listeners.push(() => listener(member.servingState)),
  };
  const heartbeats = new Heartbeats({ member, memberId: 1n, clock });
  const become = (servingState: ServingState) => {
    Object.assign(member, { servingState, expectsLeader: servingState !== 'leaderless' });
    for (const listener of listeners) listener();
  };
  const open = ({
    wantsHeartbeats = true,
    hasRoom = true,
    address = '',
    serve = (() => IGNORING_READER) as ServeStream,
  } = {}) => {
    const sent: { at: number; state: string; intervalMs: number }[] = [];
    const ignore = () => undefined;
    const write = (bytes: unknown) => {
      sent.push({ at: clock.now(), ...(readHeartbeat(bytes as Buffer) ?? expect.unreachable()) });
      return hasRoom;
    };
    const credentials = { ...noCredentials, wantsHeartbeats, address: () => address };
    const stream = {
      credentials,
      requiresLeader: true,
      write,
      pause: ignore,
      resume: ignore,
      end: ignore,
      partialBytes: () => 7,
    };
    return { sent, reader: heartbeats.serve(stream, serve), log: () => sent.map(({ at, state }) => `${at} ${state}`) };
  };
  return { clock, member, heartbeats, become, open };
}

describe('moveClients', () => {
  /** Each client leaves `moveMs` after its member has reported the shutdown. */
  async function move(count: number, moveMs: number, voters = [1n, 2n, 3n]) {
    const { clock, heartbeats, open } = start();
    const streams = new Set(Array.from({ length: count }, (_, n) => open({ address: `client:${n >> 1}` })));
    const result = { ms: -1, transfers: 0, mostMoving: 0 };
    const node = { status: () => ({ conf: { voters } }) as never, handOver: async () => void (result.transfers += 1) };
    void moveClients({ heartbeats, node, clock, logger: { info: () => undefined } }).then(
      () => (result.ms = clock.now()),
    );
    while (result.ms < 0) {
      await clock.advance(100);
      const moving = [...streams].filter(({ sent }) => sent.at(-1)?.state === 'stopping');
      result.mostMoving = Math.max(result.mostMoving, moving.length);
      for (const stream of moving) {
        if (!stream.sent.some(({ state, at }) => state === 'stopping' && at + moveMs <= clock.now())) continue;
        streams.delete(stream);
        stream.reader.closed();
      }
    }
    return { ...result, left: streams.size, next: open().sent[0]?.state };
  }

  it('moves the streams in groups, as fast as they leave', async () => {
    expect(await move(1_000, 950)).toEqual({ ms: 3_050, transfers: 1, mostMoving: 250, left: 250, next: 'stopping' });
  });

  it('gives up after 3 s without progress, and after 22 s in all', async () => {
    expect(await move(1_000, Infinity)).toMatchObject({ ms: 3_000, left: 1_000 });
    expect(await move(4_000, 2_450)).toMatchObject({ ms: 22_000, left: 2_000 });
  });

  it('does not delay a member with few streams, or the only member', async () => {
    expect(await move(MOVING_STREAMS_MAX, 0)).toMatchObject({ ms: 0, transfers: 0, next: 'serving' });
    expect(await move(1_000, 0, [1n])).toMatchObject({ ms: 0, transfers: 0, next: 'serving' });
  });
});

describe('Heartbeats', () => {
  it('sends the state at the start, every 250 ms and at each change, until the stream closes', async () => {
    const { clock, become, open } = start();
    const { log, reader } = open();
    await clock.advance(300);
    become('lagging');
    await clock.advance(300);
    reader.closed();
    await clock.advance(1_000);
    expect(log()).toEqual(['0 serving', '250 serving', '300 lagging', '500 lagging']);
  });

  it('reports the bytes of the complete and the incomplete requests', async () => {
    const { clock, open } = start();
    const { sent, reader } = open();
    reader.message(Buffer.alloc(100));
    await clock.advance(250);
    expect(sent).toMatchObject([{ receivedBytes: 7n }, { receivedBytes: 107n }]);
  });

  it('sends nothing without the header, or on a stream that its service has rejected', async () => {
    const { clock, open } = start();
    const streams = [open({ wantsHeartbeats: false }), open({ serve: (stream) => (stream.end(), IGNORING_READER) })];
    await clock.advance(1_000);
    expect(streams.flatMap(({ sent }) => sent)).toEqual([]);
  });

  it('limits its rate with many streams, and keeps every announced interval', async () => {
    const { clock, open } = start();
    const streams = Array.from({ length: 4_000 }, () => open());
    await clock.advance(24_000);
    const count = streams.flatMap(({ sent }) => sent).filter(({ at }) => at > 4_000).length;
    expect(count).toBe(20 * HEARTBEATS_PER_SECOND_MAX);
    const late = streams.filter(({ sent }) =>
      sent.some((one, n) => (sent[n + 1]?.at ?? 24_000) > one.at + one.intervalMs),
    );
    expect(late).toEqual([]);
  });

  it('sends the heartbeats of a connection together, and spreads the connections over the interval', async () => {
    const { clock, open } = start();
    const streams = [];
    for (let round = 0; round < 3; round += 1) {
      streams.push(Array.from({ length: 600 }, (_, n) => open({ address: `10.0.0.1:${40_000 + 2 * n}` })));
      await clock.advance(250);
    }
    await clock.advance(5_250);
    const [first = [], ...others] = streams.map((round) => round.map(({ sent }) => sent.at(-1)?.at));
    expect(others).toEqual([first, first]);
    expect(new Set(first).size).toBe(8);
  });

  it('follows a request with one heartbeat, although the interval is long', async () => {
    const { clock, open } = start();
    for (let count = 0; count < 4_000; count += 1) open();
    const { log, reader } = open();
    await clock.advance(1_100);
    reader.message(Buffer.alloc(0));
    await clock.advance(2_000);
    expect(log()).toEqual(['0 serving', '1250 serving']);
  });

  it('queues nothing for a client that does not read, and sends a changed state when it reads again', async () => {
    const { clock, become, open } = start();
    const { log, reader } = open({ hasRoom: false });
    become('lagging');
    await clock.advance(5_000);
    reader.drained();
    expect(log()).toEqual(['0 serving', '5000 lagging']);
  });

  it.each([
    ['an election', [1_000]],
    ['an election that changes no state', [1_250]],
    ['a shutdown', [1_000]],
    ['a timeout', [3_000]],
    ['a close', []],
  ])('holds a stream that requires a leader until %s', async (event, expected) => {
    const { clock, member, heartbeats, become, open } = start();
    const servedAt: number[] = [];
    become('leaderless');
    const { reader } = open({ serve: () => (servedAt.push(clock.now()), IGNORING_READER) });
    await clock.advance(1_000);
    if (event === 'an election') become('serving');
    if (event === 'an election that changes no state') member.expectsLeader = true;
    if (event === 'a shutdown') heartbeats.stop();
    if (event === 'a close') reader.closed();
    await clock.advance(5_000);
    expect(servedAt).toEqual(expected);
  });
});
