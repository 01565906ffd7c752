import { Outcome } from '../../../../proto/gen/quorate/v1/session.ts';
import { describe, expect, it } from 'vitest';
import { GrantNotices } from '../../../../client/calls/session/grant-notices.ts';
import { noTokens } from '../../../../client/calls/authenticator.ts';
import type { CallerEvent, CallerStats, CallOptions } from '../../../../client/calls/caller.ts';
import { DroppedCalls } from '../../../../client/calls/dropped-calls.ts';
import { History } from '../../../../client/calls/history.ts';
import type { Protocol } from '../../../../client/calls/session/exchange.ts';
import { SessionCaller } from '../../../../client/calls/session/session-caller.ts';
import { leaseId, revision } from '../../../../client/core/ids.ts';
import { LoadControl } from '../../../../client/core/load-control.ts';
import { ConnectionManager } from '../../../../client/calls/failover/connection-manager.ts';
import { MemberRotation } from '../../../../client/core/member-rotation.ts';
import { MemberTime } from '../../../../client/core/member-time.ts';
import { isQuorateError, type QuorateError } from '../../../../client/core/quorate-error.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { ByteWriter } from '../../../../client/wire/byte-writer.ts';
import { grantAwait } from '../../../../client/wire/grant-wire.ts';
import type { KeyValue } from '../../../../client/wire/key-value.ts';
import { type PutResult, readOne, readPut } from '../../../../client/wire/kv-responses.ts';
import { writePutRequest, writeRangeRequest } from '../../../../client/wire/kv-requests.ts';
import type { Consistency, Request } from '../../../../client/wire/request.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';
import { FakeCluster, failure } from '../../fake-cluster.ts';
import { type Random, seededRandom } from '../../../../server/lib/random.ts';

const writer = new ByteWriter();

function put(key: string, value = 'v', isRefused = false): Request<PutResult> {
  writePutRequest(writer, undefined, key, value, isRefused ? { lease: leaseId('0000000000000001') } : {});
  return { kind: 'put', isWrite: true, consistency: undefined, body: writer.finish(), decode: readPut };
}

function get(key: string, consistency: Consistency = 'linearizable'): Request<KeyValue | null> {
  writeRangeRequest(writer, undefined, key, {});
  return { kind: 'range', isWrite: false, consistency, body: writer.finish(), decode: readOne };
}

class Setup {
  readonly clock = new VirtualClock();
  readonly cluster: FakeCluster;
  readonly events: CallerEvent[] = [];
  readonly stats: CallerStats = {
    inFlight: 0,
    waiting: 0,
    sent: 0,
    retries: 0,
    frames: 0,
    dropped: 0,
    reconnects: 0,
    seenRevision: 0,
  };
  readonly memberTime = new MemberTime();
  readonly rotation: MemberRotation;
  readonly caller: SessionCaller;

  constructor(addresses: readonly string[] = ['a:1', 'b:1', 'c:1'], random: Random = { below: () => 0 }) {
    this.cluster = new FakeCluster(this.clock, addresses);
    this.rotation = new MemberRotation(addresses, random);
    this.caller = new SessionCaller(
      {
        notices: new GrantNotices(),
        load: new LoadControl(),
        dropped: new DroppedCalls({ clock: this.clock, logger: silentLogger, stats: this.stats }),
        renewals: {},
        rotation: this.rotation,
        connectionTo: (address) => this.cluster.connect(address),
        connections: new ConnectionManager({
          transport: this.cluster,
          rotation: this.rotation,
          clock: this.clock,
          random,
        }),
        tokens: noTokens,
        namespaceLength: 0,
        timeoutMs: 5_000,
        clock: this.clock,
        random,
        logger: silentLogger,
        stats: this.stats,
        history: new History({ clock: this.clock, random, stats: this.stats, onReplaced: () => undefined }),
        memberTime: this.memberTime,
        onEvent: (event) => this.events.push(event),
      },
      'test',
    );
  }

  static async open(addresses?: readonly string[]): Promise<Setup> {
    const setup = new Setup(addresses);
    const opening = setup.caller.start(5_000);
    await setup.clock.advance(10);
    expect(await opening).toBe('session');
    return setup;
  }

  put(key: string, value?: string, options: CallOptions = {}): Promise<PutResult> {
    return this.caller.call(put(key, value), options);
  }

  version(key: string): number {
    return this.cluster.store.get(key)?.version ?? 0;
  }

  /** Returns the sequence numbers and types of the requests that a member received. */
  arrivals(address: string): readonly string[] {
    return this.cluster.member(address).requests.map(({ sequence, request }) => `${request?.$case} ${sequence}`);
  }
}

/** Returns an idle client that has been unable to reach any member for the TTL of its session. */
async function inOutage(): Promise<Setup> {
  const setup = new Setup(['a:1'], { below: (bound) => bound - 1 });
  setup.cluster.sessionTtlMs = 30_000;
  const opening = setup.caller.start(5_000);
  await setup.clock.advance(10);
  await opening;
  setup.cluster.member('a:1').stop();
  await setup.clock.advance(30_000);
  return setup;
}

/** Returns the error that a call rejects with. */
const errorOf = (call: Promise<unknown>): Promise<QuorateError> =>
  call.then(
    () => {
      throw new Error('the call succeeded');
    },
    (error: unknown) => {
      if (!isQuorateError(error)) throw error;
      return error;
    },
  );

describe("SessionCaller (the SDK's exactly-once request stream)", () => {
  it('batches the requests of one event loop tick into one frame', async () => {
    const { caller, clock, cluster, stats } = await Setup.open();
    const chained = caller.call(get('k'), {}).then(() => undefined);
    const calls = [caller.call(put('k'), {}), Promise.resolve().then(() => caller.call(put('l'), {})), chained];
    await clock.advance(10);
    await Promise.all(calls);
    expect(cluster.member('a:1').frames.map(({ requests }) => requests.length)).toEqual([3]);
    expect(stats).toMatchObject({ sent: 3, frames: 1, retries: 0, seenRevision: 3 });
  });

  it('resolves puts and gets with their responses', async () => {
    const setup = await Setup.open();
    const done = setup.put('k', 'hello');
    await setup.clock.advance(10);
    expect(await done).toEqual({ revision: 2 });
    const got = setup.caller.call(get('k'), {});
    const none = setup.caller.call(get('none'), {});
    await setup.clock.advance(10);
    expect((await got)?.text()).toBe('hello');
    expect(await none).toBeNull();
  });

  it('estimates the server time from the latest response that has a timestamp', async () => {
    const setup = await Setup.open();
    const { clock, cluster, memberTime } = setup;
    const timeAfterPut = async (): Promise<number | undefined> => {
      const done = setup.put('k');
      await clock.advance(10);
      await done;
      return memberTime.wallTime(clock.now());
    };
    expect(await timeAfterPut()).toBeUndefined();
    cluster.member('a:1').wallTimeMs = 5_000_000n;
    // The reply arrives 2 ms after the request was sent.
    expect(await timeAfterPut()).toBe(5_000_008);
    cluster.member('b:1').wallTimeMs = 4_000_000n;
    cluster.elect('b:1');
    await clock.advance(10);
    expect(await timeAfterPut()).toBe(4_000_008);
  });

  it('acknowledges the completed sequence numbers in each request frame', async () => {
    const setup = await Setup.open();
    for (const key of ['a', 'b', 'c']) {
      const done = setup.put(key);
      await setup.clock.advance(10);
      await done;
    }
    expect(setup.cluster.member('a:1').frames.map(({ settled }) => settled)).toEqual([0n, 1n, 2n]);
  });

  it('reports the leader of a restored cluster, whose term is lower', async () => {
    const { cluster, clock, events } = await Setup.open();
    cluster.term = 30_000_000;
    cluster.elect('a:1');
    await clock.advance(20);
    Object.assign(cluster, { term: 2, clusterId: 7n });
    cluster.member('a:1').cut();
    await clock.advance(1_000);
    expect(events.findLast(({ kind }) => kind === 'leaderChanged')).toMatchObject({ term: 2 });
  });

  it('connects to the leader, and moves to the new leader after an election', async () => {
    const setup = new Setup();
    setup.cluster.leader = 'c:1';
    const opening = setup.caller.start(5_000);
    await setup.clock.advance(20);
    await opening;
    expect(setup.events.map((event) => ('member' in event ? `${event.kind} ${event.member}` : event.kind))).toEqual([
      'connected a:1',
      'leaderChanged',
      'connected c:1',
    ]);
    setup.cluster.elect('b:1');
    await setup.clock.advance(20);
    const done = setup.put('k');
    await setup.clock.advance(10);
    await done;
    expect(setup.arrivals('b:1')).toEqual(['put 1']);
    expect(setup.stats.reconnects).toBe(0);
  });

  it('reconnects to the leader once it is reachable again', async () => {
    const setup = await Setup.open();
    const leader = setup.cluster.member('a:1');
    leader.stop();
    await setup.clock.advance(10_000);
    leader.isUp = true;
    await setup.clock.advance(10_000);
    const done = setup.put('k');
    await setup.clock.advance(10);
    await done;
    expect(setup.arrivals('a:1')).toEqual(['put 1']);
    expect(setup.stats.reconnects).toBe(1);
  });

  it('lets in-flight writes finish on the old stream when the leader changes', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = () => ({ delayMs: 100 });
    const early = setup.put('early');
    await setup.clock.advance(2);
    setup.cluster.elect('b:1');
    await setup.clock.advance(10);
    const late = setup.put('late');
    await setup.clock.advance(200);
    await Promise.all([early, late]);
    expect(setup.arrivals('a:1')).toEqual(['put 1']);
    expect(setup.arrivals('b:1')).toEqual(['put 2']);
  });

  it('resends a write after a leader change if the old leader has not responded within a second', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = () => ({ delayMs: 60_000 });
    const stuck = setup.put('k');
    await setup.clock.advance(2);
    setup.cluster.elect('b:1');
    await setup.clock.advance(1_100);
    expect(await stuck).toEqual({ revision: 2 });
    expect(setup.version('k')).toBe(1);
  });

  it('sends session keepalives only while there are no writes', async () => {
    const setup = await Setup.open();
    await setup.clock.advance(250_000);
    expect(setup.arrivals('a:1')).toEqual(['keepSession 1', 'keepSession 2']);
    const done = setup.put('k');
    await setup.clock.advance(60_000);
    await done;
    expect(setup.arrivals('a:1')).toEqual(['keepSession 1', 'keepSession 2', 'put 3']);
  });

  it('queues at most one session keepalive while no member is reachable', async () => {
    const setup = await inOutage();
    setup.caller.count();
    expect(setup.stats).toMatchObject({ inFlight: 0, waiting: 1 });
    setup.cluster.member('a:1').isUp = true;
    await setup.clock.advance(3_000);
    expect(setup.arrivals('a:1')).toEqual(['keepSession 1']);
  });
});

describe("retries in the SDK's exactly-once session", () => {
  it.each(['beforeApply', 'afterApply'] as const)(
    'apply a write exactly once when the stream breaks (%s)',
    async (cut) => {
      const setup = await Setup.open();
      setup.cluster.member('a:1').fault = () => ({ cut });
      const calls = [setup.put('k'), setup.put('k')];
      await setup.clock.advance(100);
      expect(await Promise.all(calls)).toEqual([{ revision: 2 }, { revision: 3 }]);
      expect(setup.version('k')).toBe(2);
      expect(setup.arrivals('b:1')).toEqual(['put 1', 'put 2']);
      expect(setup.stats).toMatchObject({ retries: 2, reconnects: 1 });
    },
  );

  it('apply writes once and in order after transient NO_LEADER errors', async () => {
    const setup = await Setup.open();
    let refusals = 5;
    setup.cluster.member('a:1').fault = () => {
      refusals -= 1;
      return refusals >= 0 ? { refuse: failure('NO_LEADER', Outcome.NOT_APPLIED, true) } : undefined;
    };
    const calls = ['x', 'y', 'z'].map((key) => setup.put(key));
    await setup.clock.advance(2_000);
    expect(await Promise.all(calls)).toEqual([{ revision: 2 }, { revision: 3 }, { revision: 4 }]);
  });

  it("apply each write once when there are more writes than the server's reply cache holds", async () => {
    const setup = new Setup();
    setup.cluster.windowReplies = 3;
    const opening = setup.caller.start(5_000);
    await setup.clock.advance(10);
    await opening;
    const calls = Array.from({ length: 20 }, () => setup.put('k'));
    await setup.clock.advance(200);
    await Promise.all(calls);
    expect(setup.version('k')).toBe(20);
  });

  it('report outcomes that match the applied writes under random faults', async () => {
    const random = seededRandom(11);
    const setup = new Setup(['a:1', 'b:1', 'c:1'], random);
    const opening = setup.caller.start(5_000);
    await setup.clock.advance(10);
    await opening;
    let isFaulty = true;
    for (const member of setup.cluster.members.values()) {
      member.fault = () => {
        if (!isFaulty) return undefined;
        switch (random.below(80)) {
          case 0:
            return { cut: 'beforeApply' };
          case 1:
            return { cut: 'afterApply' };
          case 2:
            return { refuse: failure('TOO_MANY_REQUESTS', Outcome.NOT_APPLIED, true) };
          case 3:
            return { refuse: failure('OUTCOME_UNKNOWN', Outcome.UNKNOWN, true) };
          case 4:
            return { delayMs: random.below(400) };
          default:
            return undefined;
        }
      };
    }
    const tally = { sure: 0, unknown: 0 };
    const keys = ['k0', 'k1', 'k2'];
    const known = new Map(keys.map((key) => [key, { sure: 0, unknown: 0 }]));
    for (let round = 0; round < 150; round += 1) {
      for (let count = random.below(6); count >= 0; count -= 1) {
        const key = keys[random.below(keys.length)] ?? 'k0';
        const counts = known.get(key) ?? tally;
        const call = setup.put(key, 'v', { timeout: 20 + random.below(1_000) });
        call.then(
          () => (counts.sure += 1),
          (error: QuorateError) => (counts.unknown += error.outcome === 'unknown' ? 1 : 0),
        );
      }
      await setup.clock.advance(random.below(40));
      if (random.below(10) === 0) setup.cluster.elect(`${'abc'[random.below(3)] ?? 'a'}:1`);
    }
    await setup.clock.advance(2_000);
    isFaulty = false;
    await setup.clock.advance(20_000);
    setup.caller.count();
    expect(setup.stats).toMatchObject({ inFlight: 0, waiting: 0 });
    for (const [key, { sure, unknown }] of known) {
      expect(setup.version(key)).toBeGreaterThanOrEqual(sure);
      expect(setup.version(key)).toBeLessThanOrEqual(sure + unknown);
      tally.sure += sure;
      tally.unknown += unknown;
    }
    expect(tally.sure).toBeGreaterThan(100);
    expect(tally.unknown).toBeGreaterThan(5);
  });
});

describe('the error outcome in an SDK session', () => {
  it('is `unknown` for a sent write that times out, and the SDK lets a serving member finish it', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = ({ request }) => (request?.$case === 'put' ? { delayMs: 1_000 } : undefined);
    const error = errorOf(setup.put('k', 'v', { timeout: 100 }));
    await setup.clock.advance(200);
    expect(await error).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown', attempts: 1, member: 'a:1' });
    expect(setup.arrivals('a:1')).toEqual(['put 1']);
    await setup.clock.advance(2_000);
    expect(setup.version('k')).toBe(1);
    setup.caller.count();
    expect(setup.stats).toMatchObject({ inFlight: 0, waiting: 0 });
  });

  it('is `unknown` for a write that times out on a member without a leader, and the SDK cancels it', async () => {
    const setup = await Setup.open(['a:1']);
    setup.cluster.member('a:1').fault = ({ request }) => (request?.$case === 'put' ? { delayMs: 1_000 } : undefined);
    setup.cluster.elect('none');
    const error = errorOf(setup.put('k', 'v', { timeout: 100 }));
    await setup.clock.advance(200);
    expect(await error).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
    expect(setup.arrivals('a:1')).toEqual(['put 1', 'cancel 0', 'void 1']);
    await setup.clock.advance(2_000);
    expect(setup.version('k')).toBe(0);
  });

  it('is `unknown` for a timed-out write that the member then refuses, which a no-op replaces', async () => {
    const setup = await Setup.open(['a:1']);
    const refuse = failure('OUTCOME_UNKNOWN', Outcome.UNKNOWN, true);
    setup.cluster.member('a:1').fault = ({ sequence, request }) =>
      sequence === 1n && request?.$case === 'put' ? { refuse } : undefined;
    const lost = errorOf(setup.put('k', 'v', { timeout: 0 }));
    await setup.clock.advance(200);
    expect(await lost).toMatchObject({ outcome: 'unknown' });
    const put = setup.put('k', 'w');
    await setup.clock.advance(2_000);
    expect(await put).toHaveProperty('revision');
    expect(setup.arrivals('a:1')).toEqual(['put 1', 'void 1', 'put 2']);
    // A member that dropped a write at its deadline would leave a gap in the sequence numbers.
    expect(setup.cluster.member('a:1').requests.map(({ timeoutMs }) => timeoutMs)).toEqual([0, 0, 0]);
  });

  it('is `notApplied` for a write that was never sent', async () => {
    const setup = await Setup.open();
    for (const member of setup.cluster.members.values()) member.stop();
    await setup.clock.advance(10);
    const error = errorOf(setup.put('k', 'v', { timeout: 1_000 }));
    await setup.clock.advance(1_100);
    expect(await error).toMatchObject({
      code: 'DEADLINE_EXCEEDED',
      outcome: 'notApplied',
      retryable: true,
      attempts: 0,
      detail: expect.stringMatching(/^no member could be reached: a:1: connection lost;/),
    });
  });

  it('is `notApplied` for a write whose attempts were all rejected until the timeout', async () => {
    const setup = new Setup(['a:1'], { below: (bound) => bound - 1 });
    const opening = setup.caller.start(5_000);
    await setup.clock.advance(10);
    await opening;
    setup.cluster.member('a:1').fault = () => ({ refuse: failure('NO_LEADER', Outcome.NOT_APPLIED, true) });
    const error = errorOf(setup.put('k', 'v', { timeout: 300 }));
    await setup.clock.advance(400);
    expect(await error).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied', retryable: true });
    expect((await error).attempts).toBeGreaterThan(1);
  });

  it('is `notApplied` for LEASE_NOT_FOUND, without a retry', async () => {
    const setup = await Setup.open();
    const error = errorOf(setup.caller.call(put('k', 'v', true), {}));
    await setup.clock.advance(10);
    expect(await error).toMatchObject({
      code: 'LEASE_NOT_FOUND',
      outcome: 'notApplied',
      attempts: 1,
      retryable: false,
    });
  });

  it('is `notApplied` once the SDK has canceled a lost write whose retry was rejected', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = () => ({ cut: 'beforeApply' });
    setup.cluster.leader = 'b:1';
    setup.cluster.member('b:1').fault = ({ request }) =>
      request?.$case === 'put' ? { refuse: failure('REQUEST_TOO_LARGE') } : undefined;
    const error = errorOf(setup.put('k'));
    await setup.clock.advance(100);
    expect(await error).toMatchObject({ code: 'REQUEST_TOO_LARGE', outcome: 'notApplied', attempts: 2 });
    expect(setup.arrivals('b:1')).toEqual(['put 1', 'void 1']);
  });

  it('is replaced by success if a rejected retry belongs to a write that was already applied', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = () => ({ cut: 'afterApply' });
    setup.cluster.member('b:1').fault = ({ request }) =>
      request?.$case === 'put' ? { refuse: failure('REQUEST_TOO_LARGE') } : undefined;
    const done = setup.put('k');
    await setup.clock.advance(100);
    expect(await done).toEqual({ revision: 2 });
  });

  it('is `applied` for a write that fails with REPLY_TOO_LARGE, since only its response is missing', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = () => ({ refuse: failure('REPLY_TOO_LARGE', Outcome.APPLIED) });
    const error = errorOf(setup.put('k'));
    await setup.clock.advance(10);
    expect(await error).toMatchObject({ code: 'REPLY_TOO_LARGE', outcome: 'applied', retryable: false });
  });

  it('is `notApplied` for a read that times out', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = () => ({ delayMs: 10_000 });
    const error = errorOf(setup.caller.call(get('k'), { timeout: 50 }));
    await setup.clock.advance(100);
    expect(await error).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied' });
    expect(setup.arrivals('a:1')).toEqual(['read 0']);
  });
});

describe('an SDK session call with an AbortSignal', () => {
  it('rejects with CANCELED and the abort reason as cause', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = () => ({ delayMs: 1_000 });
    const controller = new AbortController();
    const error = errorOf(setup.put('k', 'v', { signal: controller.signal }));
    await setup.clock.advance(10);
    controller.abort('enough');
    expect(await error).toMatchObject({ code: 'CANCELED', outcome: 'unknown', cause: 'enough' });
  });

  it('sends nothing if the signal is already aborted', async () => {
    const setup = await Setup.open();
    const error = await errorOf(setup.put('k', 'v', { signal: AbortSignal.abort('no') }));
    expect(error).toMatchObject({ code: 'CANCELED', outcome: 'notApplied', cause: 'no' });
    await setup.clock.advance(10);
    expect(setup.arrivals('a:1')).toEqual([]);
  });

  it('removes its abort listener when the call completes', async () => {
    const setup = await Setup.open();
    const { signal } = new AbortController();
    let listeners = 0;
    const counting = Object.assign(Object.create(signal) as AbortSignal, {
      addEventListener: () => (listeners += 1),
      removeEventListener: () => (listeners -= 1),
    });
    Object.defineProperty(counting, 'aborted', { value: false });
    const done = setup.put('k', 'v', { signal: counting });
    expect(listeners).toBe(1);
    await setup.clock.advance(10);
    await done;
    expect(listeners).toBe(0);
  });
});

describe('read load balancing in an SDK session', () => {
  const reads = (setup: Setup, address: string): number =>
    setup.arrivals(address).filter((arrival) => arrival === 'read 0').length;

  async function read(setup: Setup, count: number, consistency: Consistency = 'session'): Promise<void> {
    const calls = Array.from({ length: count }, () => setup.caller.call(get('k', consistency), { timeout: 20_000 }));
    await setup.clock.advance(10);
    await Promise.all(calls);
  }

  it('sends the highest seen revision with a session-consistent read', async () => {
    const setup = await Setup.open();
    const [{ revision: seen }] = await Promise.all([setup.put('k'), setup.clock.advance(10)]);
    await read(setup, 3);
    await read(setup, 3);
    for (const { requests } of setup.cluster.members.values()) {
      expect(requests.at(-1)?.request?.value).toMatchObject({ consistency: { value: { seenRevision: BigInt(seen) } } });
    }
  });

  it('spreads session-consistent reads over all members', async () => {
    const setup = await Setup.open();
    await read(setup, 3);
    await read(setup, 30);
    for (const address of ['a:1', 'b:1', 'c:1']) expect(reads(setup, address)).toBeGreaterThanOrEqual(10);
    expect(setup.cluster.sessions.size).toBe(1);
  });

  it.each<Consistency>(['linearizable', { revision: revision(1_000) }])(
    'sends reads with consistency %j only to the leader',
    async (consistency) => {
      const setup = await Setup.open();
      await read(setup, 3, consistency);
      await read(setup, 30, consistency);
      expect(reads(setup, 'a:1')).toBe(33);
    },
  );

  it('retries a read on another member if one rejects it, hangs or is down', async () => {
    const setup = await Setup.open();
    await read(setup, 3);
    setup.cluster.member('b:1').fault = () => ({ refuse: failure('STOPPED', Outcome.NOT_APPLIED, true) });
    setup.cluster.member('c:1').isSilent = true;
    const calls = Array.from({ length: 9 }, () => setup.caller.call(get('k', 'session'), { timeout: 20_000 }));
    await setup.clock.advance(4_000);
    await Promise.all(calls);
    setup.cluster.member('b:1').stop();
    await setup.clock.advance(10);
    await read(setup, 9);
    expect(setup.arrivals('a:1').length).toBeGreaterThanOrEqual(9 + 9);
  });

  it('uses a disconnected member again after a backoff', async () => {
    const setup = await Setup.open();
    await read(setup, 3);
    setup.cluster.member('b:1').cut();
    await setup.clock.advance(10);
    const before = reads(setup, 'b:1');
    await read(setup, 9);
    expect(reads(setup, 'b:1')).toBe(before);
    await setup.clock.advance(1_100);
    await read(setup, 9);
    await read(setup, 9);
    expect(reads(setup, 'b:1')).toBeGreaterThan(before);
  });

  it('sends a cancellation to the follower that is serving a timed-out read', async () => {
    const setup = await Setup.open();
    await read(setup, 3);
    for (const member of setup.cluster.members.values()) member.fault = () => ({ delayMs: 10_000 });
    const errors = Array.from({ length: 3 }, () => errorOf(setup.caller.call(get('k', 'session'), { timeout: 100 })));
    await setup.clock.advance(200);
    for (const error of await Promise.all(errors)) {
      expect(error).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied' });
    }
    expect(setup.arrivals('b:1').at(-1)).toBe('cancel 0');
  });

  it('rejects pending reads and closes the streams to all members on close()', async () => {
    const setup = await Setup.open();
    await read(setup, 3);
    for (const member of setup.cluster.members.values()) member.fault = () => ({ delayMs: 10_000 });
    const errors = Array.from({ length: 3 }, () => errorOf(setup.caller.call(get('k', 'session'), {})));
    await setup.clock.advance(5);
    const closed = setup.caller.close(100);
    await setup.clock.advance(200);
    await closed;
    for (const error of await Promise.all(errors)) expect(error).toMatchObject({ code: 'CLOSED' });
    for (const member of setup.cluster.members.values()) expect(member.streams.size).toBe(0);
  });

  it('opens a single new session for all members after the old session expires', async () => {
    const setup = await Setup.open();
    await read(setup, 3);
    setup.cluster.sessions.clear();
    for (const member of setup.cluster.members.values()) member.cut();
    await setup.clock.advance(2_000);
    await read(setup, 3);
    await read(setup, 9);
    expect(setup.cluster.sessions.size).toBe(1);
  });
});

describe("failover of the SDK's session stream", () => {
  it('switches away from a member that stops reading requests, even if the blocked request has timed out', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').isBlocked = true;
    const read = errorOf(setup.caller.call(get('k'), { timeout: 500 }));
    await setup.clock.advance(600);
    expect((await read).code).toBe('DEADLINE_EXCEEDED');
    setup.cluster.leader = 'b:1';
    const written = setup.put('k', 'v', { timeout: 20_000 });
    await setup.clock.advance(10_000);
    await written;
    expect(setup.arrivals('b:1')).toEqual(['put 1']);
  });

  it('switches away from a member that stops responding', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').isSilent = true;
    const done = setup.put('k', 'v', { timeout: 10_000 });
    await setup.clock.advance(5_000);
    expect(await done).toEqual({ revision: 2 });
    expect(setup.events).toContainEqual({
      kind: 'reconnecting',
      member: 'a:1',
      reason: 'the member stopped responding',
    });
  });

  it('stays connected while a large response arrives slowly', async () => {
    const setup = await Setup.open();
    const slow = setup.cluster.member('a:1');
    slow.bytesPerMs = 2;
    slow.fault = () => ({ delayMs: 30_000 });
    const read = setup.caller.call(get('k'), { timeout: 60_000 });
    await setup.clock.advance(30_100);
    await read;
    expect(setup.stats).toMatchObject({ sent: 1, retries: 0, reconnects: 0 });
  });

  it('switches away from an unresponsive member even if only a long-polling lock request is pending', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').isSilent = true;
    const waiting = errorOf(
      setup.caller.call(grantAwait({ attempt: 'a', name: Buffer.from('n'), change: 1, until: 'granted' }), {
        timeout: 4_900,
      }),
    );
    await setup.clock.advance(5_000);
    await waiting;
    expect(setup.events).toContainEqual({
      kind: 'reconnecting',
      member: 'a:1',
      reason: 'the member stopped responding',
    });
  });

  it('switches away from a partitioned member that has no leader', async () => {
    const setup = await Setup.open();
    const cutOff = setup.cluster.member('a:1');
    cutOff.knowsLeader = false;
    cutOff.fault = () => ({ refuse: failure('LEADER_CHANGED', Outcome.NOT_APPLIED, true) });
    cutOff.sendLeadership();
    // The next member does not respond.
    setup.cluster.member('b:1').isSilent = true;
    setup.cluster.leader = 'c:1';
    const done = setup.put('k', 'v', { timeout: 20_000 });
    await setup.clock.advance(20_000);
    expect(await done).toEqual({ revision: 2 });
    expect(setup.version('k')).toBe(1);
    expect(cutOff.streams.size).toBe(0);
  });

  it('stays with a member that has no leader for less than 3 seconds', async () => {
    const setup = await Setup.open();
    const member = setup.cluster.member('a:1');
    member.knowsLeader = false;
    member.sendLeadership();
    await setup.clock.advance(2_900);
    member.knowsLeader = true;
    member.sendLeadership();
    await setup.clock.advance(20_000);
    expect(setup.events.filter(({ kind }) => kind === 'connected')).toHaveLength(1);
  });

  it('switches away from a member that accepts the stream but never completes the handshake', async () => {
    const setup = new Setup();
    setup.cluster.member('a:1').isSilent = true;
    const opening = setup.caller.start(5_000);
    await setup.clock.advance(4_000);
    expect(await opening).toBe('session');
  });

  it('extends the handshake timeout when all members are slow', async () => {
    const setup = new Setup();
    for (const member of setup.cluster.members.values()) member.latencyMs = 2_000;
    const opening = setup.caller.start(30_000);
    await setup.clock.advance(30_000);
    expect(await opening).toBe('session');
  });

  it('tries every member at startup, and rejects with UNAVAILABLE at the timeout', async () => {
    const setup = new Setup();
    setup.cluster.member('a:1').isUp = false;
    setup.cluster.member('b:1').isUp = false;
    const opening = setup.caller.start(5_000);
    await setup.clock.advance(200);
    expect(await opening).toBe('session');

    const none = new Setup();
    for (const member of none.cluster.members.values()) member.isUp = false;
    const error = errorOf(none.caller.start(1_000));
    await none.clock.advance(1_100);
    expect(await error).toMatchObject({ code: 'UNAVAILABLE', outcome: 'notApplied' });
    expect(await errorOf(none.put('k'))).toMatchObject({ code: 'CLOSED' });
  });

  it("detects a server that lacks Quorate's Session gRPC service, such as etcd", async () => {
    const setup = new Setup();
    setup.cluster.member('a:1').isPlain = true;
    const opening: Promise<Protocol> = setup.caller.start(5_000);
    await setup.clock.advance(10);
    expect(await opening).toBe('plain');
  });

  it('reconnects after a malformed frame', async () => {
    const setup = await Setup.open();
    for (const stream of setup.cluster.member('a:1').streams) {
      stream.deliver({ $case: 'goodbye', value: {} });
    }
    await setup.clock.advance(10);
    expect(setup.events).toContainEqual({
      kind: 'reconnecting',
      member: 'a:1',
      reason: 'malformed message: the Failure message is missing',
    });
    expect(setup.events.at(-1)).toMatchObject({ kind: 'connected' });
  });
});

describe('the SDK, after its exactly-once session expires,', () => {
  it('rejects in-flight writes with an unknown outcome, and opens a new session', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = () => ({ delayMs: 50 });
    const sent = errorOf(setup.put('sent'));
    await setup.clock.advance(2);
    setup.cluster.sessions.clear();
    setup.cluster.member('a:1').fault = () => undefined;
    const also = errorOf(setup.put('also'));
    await setup.clock.advance(100);
    expect(await sent).toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'unknown' });
    expect(await also).toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'unknown' });
    expect(setup.events).toContainEqual({ kind: 'sessionExpired' });
    const later = setup.put('later');
    await setup.clock.advance(100);
    expect(await later).toEqual({ revision: 2 });
  });

  it('opens exactly one new session when it learns of the expiry from a new leader', async () => {
    const setup = await Setup.open();
    setup.cluster.sessions.clear();
    // The client moves to the new leader with its expired session, and the current stream reports nothing.
    setup.cluster.elect('b:1');
    await setup.clock.advance(20);
    expect(setup.events).toContainEqual({ kind: 'sessionExpired' });
    const later = setup.put('later');
    await setup.clock.advance(100);
    expect(await later).toEqual({ revision: 2 });
    expect(setup.events.filter(({ kind }) => kind === 'sessionExpired')).toHaveLength(1);
  });

  it('emits only one sessionExpired event, even during a leader change', async () => {
    const setup = await Setup.open();
    setup.cluster.member('b:1').latencyMs = 30;
    setup.cluster.elect('b:1');
    await setup.clock.advance(5);
    setup.cluster.sessions.clear();
    const sent = errorOf(setup.put('sent'));
    await setup.clock.advance(5);
    expect(await sent).toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'unknown' });
    const later = setup.put('later');
    await setup.clock.advance(300);
    expect(await later).toEqual({ revision: 2 });
    expect(setup.events.filter(({ kind }) => kind === 'sessionExpired')).toHaveLength(1);
  });

  it('opens a new session at its configured endpoint, not at an advertised member address', async () => {
    const setup = await Setup.open(['a:1']);
    setup.rotation.learn(['stale:1']);
    setup.cluster.member('a:1').cut();
    setup.cluster.sessions.clear();
    await setup.clock.advance(1_000);
    expect(setup.events).toContainEqual({ kind: 'sessionExpired' });
    expect(setup.events).not.toContainEqual(expect.objectContaining({ member: 'stale:1' }));
    expect(setup.events.findLast(({ kind }) => kind === 'connected')).toMatchObject({ member: 'a:1' });
  });

  it('completes the next write without an error if no call was in flight at the expiry', async () => {
    const setup = await Setup.open();
    const first = setup.put('k');
    await setup.clock.advance(10);
    await first;
    setup.cluster.member('a:1').cut();
    setup.cluster.sessions.clear();
    await setup.clock.advance(10);
    const later = setup.put('k');
    await setup.clock.advance(100);
    expect(await later).toEqual({ revision: 3 });
  });
});

describe("closing the SDK's session stream", () => {
  it('waits for pending calls, rejects new calls and ends the stream', async () => {
    const setup = await Setup.open();
    const done = setup.put('k');
    const closed = setup.caller.close(1_000);
    expect(await errorOf(setup.put('k'))).toMatchObject({ code: 'CLOSED', outcome: 'notApplied' });
    await setup.clock.advance(10);
    await closed;
    expect(await done).toEqual({ revision: 2 });
    expect(setup.cluster.member('a:1').streams.size).toBe(0);
  });

  it('rejects pending writes with an unknown outcome at its timeout', async () => {
    const setup = await Setup.open();
    setup.cluster.member('a:1').fault = () => ({ delayMs: 60_000 });
    const error = errorOf(setup.put('k'));
    const closed = setup.caller.close(500);
    await setup.clock.advance(600);
    await closed;
    expect(await error).toMatchObject({ code: 'CLOSED', outcome: 'unknown' });
  });

  it('does not wait for a pending session keepalive', async () => {
    const setup = await inOutage();
    await setup.caller.close(1_000);
  });

  it('waits at most a second for the reply that closes the session, and can be repeated', async () => {
    const setup = await Setup.open();
    const closing = setup.caller.close(5_000);
    await setup.clock.advance(1_000);
    await closing;
    await setup.caller.close(5_000);
    expect(setup.arrivals('a:1')).toEqual(['void 1']);
  });
});
