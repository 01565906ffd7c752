/** Peer transports that connect to each other over loopback. */
import { setTimeout as delay } from 'node:timers/promises';
import { ClusterEvent } from '../../../../proto/gen/quorate/v1/diagnosis.ts';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { FEATURE_LEVEL } from '../../../../server/lib/feature-level.ts';
import type { Logger } from '../../../../server/lib/logger.ts';
import { PeerStatsTable } from '../../../../server/stats/peer-stats.ts';
import type { PeerMessage } from '../../../../server/node/ports.ts';
import type { Entry, Message } from '../../../../server/raft/types.ts';
import { freePort } from '../../../harness/ports.ts';
import { GrpcPeerTransport } from '../../../../server/rpc/peer/peer-transport.ts';
import { nextSlice } from '../../../../server/rpc/call/time-slices.ts';
import { grpcServer } from '../server-under-test.ts';

interface Peer {
  readonly transport: GrpcPeerTransport;
  readonly received: string[];
  readonly logged: string[];
  readonly url: string;
  readonly stats: PeerStatsTable;
}

const running: GrpcPeerTransport[] = [];
afterEach(async () => {
  vi.unstubAllEnvs();
  for (const transport of running.splice(0)) await transport.stop();
});

function loggerTo(lines: string[]): Logger {
  const log = (text: string, facts?: object): void =>
    void lines.push(`${text} ${Object.values(facts ?? {}).join(' ')}`);
  return { debug: log, info: log, warn: log, error: log };
}

async function listen(
  memberId: bigint,
  clusterId: bigint,
  peers: Map<bigint, readonly string[]>,
  { peerUrls = [] as readonly string[], clock = systemClock, port = 0 } = {},
): Promise<Peer> {
  const logged: string[] = [];
  const deps = { identity: { memberId, clusterId, peerUrls }, listen: [endpointUrl('127.0.0.1', port)], peers };
  const stats = new PeerStatsTable(systemClock);
  const transport = new GrpcPeerTransport({ grpcServer, ...deps, clock, logger: loggerTo(logged), stats });
  running.push(transport);
  await transport.listen();
  return { transport, received: [], logged, url: transport.listening[0]?.url ?? '', stats };
}

function describeMessage(message: PeerMessage): string {
  return message.kind === 'raft' ? `${message.message.type} ${message.message.term}` : message.kind;
}

/** Both listen before either dials. */
async function pair(clusters: readonly [bigint, bigint]): Promise<readonly [Peer, Peer]> {
  const peersOfOne = new Map<bigint, readonly string[]>();
  const peersOfTwo = new Map<bigint, readonly string[]>();
  const one = await listen(1n, clusters[0], peersOfOne);
  const two = await listen(2n, clusters[1], peersOfTwo);
  peersOfOne.set(2n, [two.url]);
  peersOfTwo.set(1n, [one.url]);
  for (const { transport, received } of [one, two]) {
    await transport.start({
      receive: (from, message) => void received.push(`${from}: ${describeMessage(message)}`),
      async receiveSnapshot({ from, chunks }) {
        for await (const chunk of chunks) received.push(`${from}: chunk ${chunk.toString()}`);
        return 9;
      },
      exited: () => undefined,
      unreachable: () => undefined,
    });
  }
  return [one, two];
}

const heartbeat = (from: bigint, to: bigint, term: number): Message => ({
  type: 'heartbeat',
  from,
  to,
  term,
  commit: 0,
  readToken: 0,
});

const ignoringReceiver = {
  receive: () => undefined,
  receiveSnapshot: async () => 0,
  exited: () => undefined,
  unreachable: () => undefined,
};

describe('GrpcPeerTransport', () => {
  it('delivers Raft messages in order, and drops those with a forged sender ID', async () => {
    const [one, two] = await pair([7n, 7n]);
    for (const { logged } of [one, two]) await expect.poll(() => logged.join()).toContain('peer connected');
    for (const term of [1, 2, 3]) {
      one.transport.send(2n, { kind: 'raft', message: heartbeat(1n, 2n, term) });
      one.transport.send(2n, { kind: 'raft', message: heartbeat(9n, 2n, term) });
    }
    two.transport.send(1n, { kind: 'raft', message: heartbeat(2n, 1n, 4) });
    await expect.poll(() => two.received).toEqual(['1: heartbeat 1', '1: heartbeat 2', '1: heartbeat 3']);
    await expect.poll(() => one.received).toEqual(['2: heartbeat 4']);
  });

  it('delivers a backlog of large and small appends intact and in order', async () => {
    const [one] = await pair([7n, 7n]);
    const reader = await listen(3n, 7n, new Map());
    const received: string[] = [];
    let isOpen = false;
    const receive = (_from: bigint, message: PeerMessage): void => {
      if (message.kind !== 'raft' || message.message.type !== 'appendRequest') return;
      isOpen = true;
      for (const { index, data } of message.message.entries) {
        const isWhole = Buffer.alloc(data.length, index).equals(data);
        received.push(`${index}: ${data.length} ${isWhole ? 'whole' : 'damaged'}`);
      }
    };
    await reader.transport.start({ ...ignoringReceiver, receive });
    one.transport.update(new Map([[3n, [reader.url]]]), new Set());
    const append = (entries: readonly Entry[]): void => {
      const request = { type: 'appendRequest', from: 1n, to: 3n, term: 1, prevIndex: 0, prevTerm: 0 } as const;
      one.transport.send(3n, { kind: 'raft', message: { ...request, commit: 0, entries } });
    };
    const isConnected = (): boolean => {
      append([]);
      return isOpen;
    };
    await expect.poll(isConnected).toBe(true);
    const sizes = Array.from({ length: 100 }, (_, at) => [150_000, 100, 1_000_000, 30_000][at % 4] ?? 0);
    for (const [index, bytes] of sizes.entries()) {
      append([{ term: 1, index, kind: 'normal', data: Buffer.alloc(bytes, index) }]);
    }
    await expect.poll(() => received.length).toBe(sizes.length);
    expect(received).toEqual(sizes.map((bytes, index) => `${index}: ${bytes} whole`));
  });

  it('does not queue peer messages behind pending client work', async () => {
    const [one] = await pair([7n, 7n]);
    const busy = await listen(3n, 7n, new Map());
    const turns: number[] = [];
    let turn = 0;
    await busy.transport.start({
      ...ignoringReceiver,
      receive() {
        turns.push(turn);
        if (turns.length > 1) return;
        for (let more = 0; more < 1_000; more += 1) void nextSlice().then(() => (turn += 1));
        for (const end = performance.now() + 20; performance.now() < end;);
      },
    });
    one.transport.update(new Map([[3n, [busy.url]]]), new Set());
    await expect.poll(() => one.transport.levelOf(3n)).toBe(FEATURE_LEVEL);
    const asks = Array.from({ length: 10_000 }, (_, number) => ({ number, id: 1n, renew: true, caller: undefined }));
    for (const boot of [1, 2]) one.transport.send(3n, { kind: 'leaseQuestions', boot, asks });
    await expect.poll(() => turns.length).toBe(2);
    expect(turns[1]).toBeLessThan(500);
  });

  it('reports the data format version that a peer supports only while that peer is connected', async () => {
    const [one, two] = await pair([7n, 7n]);
    await expect.poll(() => one.transport.levelOf(2n)).toBe(FEATURE_LEVEL);
    expect(one.transport.levelOf(3n)).toBeUndefined();
    await two.transport.stop();
    await expect.poll(() => one.transport.levelOf(2n)).toBeUndefined();
  });

  it('reconnects to a previously unreachable peer as soon as that peer connects', async () => {
    const receiver = {
      receive: () => undefined,
      receiveSnapshot: () => Promise.resolve(9),
      exited: () => undefined,
      unreachable: () => undefined,
    };
    // This clock delays the periodic reconnect by a minute.
    const onlyOnce: typeof systemClock = {
      ...systemClock,
      setTimer: (call, ms) => systemClock.setTimer(call, ms === 150 ? 60_000 : ms),
    };
    const port = await freePort();
    const one = await listen(1n, 7n, new Map([[2n, [`http://127.0.0.1:${port}`]]]), { clock: onlyOnce });
    await one.transport.start(receiver);
    await expect.poll(() => one.stats.of(2n).sendFailures).toBe(2);
    const two = await listen(2n, 7n, new Map([[1n, [one.url]]]), { port });
    await two.transport.start(receiver);
    await expect.poll(() => one.transport.levelOf(2n)).toBe(FEATURE_LEVEL);
  });

  it('records traffic metrics per peer, and drops those of a removed member', { tags: 'expensive' }, async () => {
    const [one, two] = await pair([7n, 7n]);
    const link = one.stats.of(2n);
    expect(link).toMatchObject({ lastContactAt: undefined, sentBytes: 0, sendFailures: 0 });
    await expect.poll(() => one.transport.levelOf(2n)).toBe(FEATURE_LEVEL);
    one.transport.send(2n, { kind: 'raft', message: heartbeat(1n, 2n, 1) });
    await expect.poll(() => two.stats.of(1n).receivedBytes).toBeGreaterThan(0);
    expect(link.sentBytes).toBe(two.stats.of(1n).receivedBytes);
    expect(two.stats.of(1n).lastContactAt).toBeLessThanOrEqual(systemClock.now());
    await expect.poll(() => link.roundTrips.lifetime.count).toBeGreaterThan(0);
    await two.transport.stop();
    await expect.poll(() => link.sendFailures).toBeGreaterThan(0);
    one.transport.update(new Map(), new Set([2n]));
    expect([...one.stats.all().keys()]).toEqual([]);
  });

  it('accepts messages from an unknown peer that advertises no URL', async () => {
    const [one] = await pair([7n, 7n]);
    const stranger = await listen(9n, 7n, new Map([[1n, [one.url]]]));
    await stranger.transport.start(ignoringReceiver);
    await expect.poll(() => stranger.transport.levelOf(1n)).toBe(FEATURE_LEVEL);
    stranger.transport.send(1n, { kind: 'raft', message: heartbeat(9n, 1n, 1) });
    await expect.poll(() => one.received).toEqual(['9: heartbeat 1']);
    expect(one.logged.join()).not.toContain('peer refused');
  });

  it("stops dialing a non-member's old URL once that peer reconnects without advertising a URL", async () => {
    const [one] = await pair([7n, 7n]);
    const peers = new Map([[1n, [one.url]]]);
    const unusedUrl = `http://127.0.0.1:${await freePort()}`;
    const before = await listen(9n, 7n, peers, { peerUrls: [unusedUrl] });
    await before.transport.start(ignoringReceiver);
    const tries = (): number => one.logged.filter((line) => line.startsWith('peer not reached 9')).length;
    await expect.poll(tries).toBeGreaterThan(0);
    const after = await listen(9n, 7n, peers);
    await after.transport.start(ignoringReceiver);
    await expect.poll(() => after.transport.levelOf(1n)).toBe(FEATURE_LEVEL);
    const last = tries();
    // Wait longer than the reconnect interval.
    await delay(500);
    expect(tries()).toBeLessThanOrEqual(last + 2);
    after.transport.send(1n, { kind: 'raft', message: heartbeat(9n, 1n, 1) });
    await expect.poll(() => one.received).toEqual(['9: heartbeat 1']);
  });

  it('stops dialing a non-member after it disconnects', async () => {
    const [one] = await pair([7n, 7n]);
    const unusedUrl = `http://127.0.0.1:${await freePort()}`;
    const stranger = await listen(9n, 7n, new Map([[1n, [one.url]]]), { peerUrls: [unusedUrl] });
    await stranger.transport.start(ignoringReceiver);
    // An unknown peer is dialed, because it could be a newly added member.
    await expect.poll(() => one.logged.join()).toContain('peer not reached 9');
    await stranger.transport.stop();
    const tries = (): number => one.logged.filter((line) => line.startsWith('peer not reached 9')).length;
    const triesInQuietPeriod = async (): Promise<number> => {
      const before = tries();
      await delay(1_500);
      return tries() - before;
    };
    // The first period may begin before the member has noticed the disconnect.
    expect((await triesInQuietPeriod()) && (await triesInQuietPeriod())).toBe(0);
  });

  it('ignores http_proxy when it sends a snapshot', async () => {
    vi.stubEnv('http_proxy', 'http://127.0.0.1:1');
    const [one, two] = await pair([7n, 7n]);
    const chunks = ['a', 'b'].map((text) => Buffer.from(text));
    const index = await one.transport.sendSnapshot(2n, { term: 1, nextChunk: async () => chunks.shift() });
    expect([index, two.received]).toEqual([9, ['1: chunk a', '1: chunk b']]);
  });

  it('sends a large snapshot with backpressure, without leaking event listeners', { tags: 'expensive' }, async () => {
    const warnings: string[] = [];
    const note = ({ name }: Error): void => void warnings.push(name);
    process.on('warning', note);
    const [one] = await pair([7n, 7n]);
    const slow = await listen(3n, 7n, new Map());
    let taken = 0;
    await slow.transport.start({
      ...ignoringReceiver,
      async receiveSnapshot({ chunks }) {
        for await (const { length } of chunks) {
          taken += length;
          await delay(1);
        }
        return taken;
      },
    });
    one.transport.update(new Map([[3n, [slow.url]]]), new Set());
    await expect.poll(() => one.transport.levelOf(3n)).toBe(FEATURE_LEVEL);
    let [given, ahead] = [0, 0];
    const nextChunk = async (): Promise<Buffer | undefined> => {
      ahead = Math.max(ahead, given - taken);
      given += 300_000;
      return given > 90_000_000 ? undefined : Buffer.alloc(300_000);
    };
    expect(await one.transport.sendSnapshot(3n, { term: 1, nextChunk })).toBe(90_000_000);
    process.off('warning', note);
    expect(warnings).toEqual([]);
    expect(ahead).toBeLessThan(40_000_000);
  });

  it('sends a snapshot to the address of the open peer connection, even if the peer URL has since changed', async () => {
    const [one] = await pair([7n, 7n]);
    await expect.poll(() => one.transport.levelOf(2n)).toBe(FEATURE_LEVEL);
    one.transport.update(new Map([[2n, [`http://127.0.0.1:${await freePort()}`]]]), new Set());
    expect(await one.transport.sendSnapshot(2n, { term: 1, nextChunk: async () => undefined })).toBe(9);
  });

  it("sends a single request for concurrent fetches of a peer's diagnostic report", async () => {
    const [one, two] = await pair([7n, 7n]);
    const events = Array.from({ length: 400 }, (_, at) =>
      ClusterEvent.fromPartial({ number: BigInt(at + 1), text: 'x'.repeat(2_000) }),
    );
    let calls = 0;
    two.transport.reports.provide(async () => {
      calls += 1;
      return { look: undefined, events };
    });
    await expect.poll(() => one.transport.levelOf(2n)).toBe(FEATURE_LEVEL);
    const [report] = await Promise.all([1, 2, 3].map(() => one.transport.reports.fetch(2n)));
    expect(calls).toBe(1);
    expect([report?.events.length, report?.events.at(-1)?.number]).toEqual([200, 400n]);
  });

  it("fails to fetch a peer's diagnostic report if the peer hangs or the requester is not a member", async () => {
    const [one, two] = await pair([7n, 7n]);
    two.transport.reports.provide(() => new Promise(() => undefined));
    await expect.poll(() => one.transport.levelOf(2n)).toBe(FEATURE_LEVEL);
    expect((await one.transport.reports.fetch(2n)).problem).toBe('no response within 1500 ms');
    two.transport.update(new Map(), new Set());
    expect((await one.transport.reports.fetch(2n)).problem).toBe('the sender is not a member');
  });

  it('rejects a peer of another cluster, and both sides log the cluster ID mismatch', async () => {
    const [one, two] = await pair([7n, 8n]);
    await expect.poll(() => two.logged.join()).toContain("cluster id mismatch: 7, this member's is 8");
    await expect.poll(() => one.logged.join()).toContain("cluster id mismatch: 7, this member's is 8");
    one.transport.send(2n, { kind: 'raft', message: heartbeat(1n, 2n, 1) });
    expect([one.received, two.received]).toEqual([[], []]);
  });
});
