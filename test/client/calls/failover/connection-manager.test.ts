/** The connections of a client whose streams and logins are real, and whose members the test plays. */
import { channel, subscribe, unsubscribe } from 'node:diagnostics_channel';
import { AuthenticateResponse } from '../../../../proto/gen/etcd/auth.ts';
import { LeaseKeepAliveResponse } from '../../../../proto/gen/etcd/lease.ts';
import { HeartbeatFrame, ServingState } from '../../../../proto/gen/quorate/v1/heartbeat.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createConnectivity } from '../../../../client/calls/connectivity.ts';
import { CredentialSource } from '../../../../client/calls/credentials.ts';
import { Failover } from '../../../../client/calls/failover/failover.ts';
import { LeaseKeeper } from '../../../../client/calls/stream/lease-keeper.ts';
import { leaseIdFrom } from '../../../../client/core/ids.ts';
import { momentOf } from '../../../../client/core/lease-deadline.ts';
import type { ConnectionTrace } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import type { Connection, UnaryDone } from '../../../../client/transport/transport.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';
import { ScriptedStream } from '../../scripted-streams.ts';

const ignore = (): void => undefined;
const TOKEN = AuthenticateResponse.encode(AuthenticateResponse.fromPartial({ token: 't' })).finish();
const RENEWED = LeaseKeepAliveResponse.encode(LeaseKeepAliveResponse.fromPartial({ ID: 1n, TTL: 600n })).finish();

class FakeConnection implements Connection {
  readonly streams: ScriptedStream[] = [];
  readonly calls = new Set<UnaryDone>();
  /** The state in the member's heartbeats, or undefined while the member is silent. */
  state: ServingState | undefined;
  readonly address: string;
  readonly at: number;
  phase: Connection['phase'];

  constructor(address: string, at: number, phase: Connection['phase']) {
    this.address = address;
    this.at = at;
    this.phase = phase;
  }

  get methods(): readonly string[] {
    return this.streams.filter(({ isOver }) => !isOver).map(({ method }) => method.replace(/.*\//, ''));
  }

  readonly unary: Connection['unary'] = (_method, _request, _options, done) => {
    this.calls.add(done);
    return () => this.calls.delete(done) && done({ name: 'CANCELLED', text: '', wasSent: false }, undefined);
  };

  readonly stream: Connection['stream'] = (method, metadata, handler) => {
    const stream = new ScriptedStream(this.address, method, metadata, handler);
    this.streams.push(stream);
    return stream;
  };

  serve(): void {
    [this.phase, this.state] = ['established', ServingState.SERVING];
  }

  respond(...result: Parameters<UnaryDone>): void {
    for (const done of this.calls) if (this.calls.delete(done)) done(...result);
  }

  close(): void {
    [this.phase, this.state] = ['closed', undefined];
    for (const stream of this.streams) stream.end();
  }
}

function setUp(endpoints = ['a:1'], seed = 1) {
  const [clock, random] = [new VirtualClock(), seededRandom(seed)];
  const dials: FakeConnection[] = [];
  const network = { phase: 'handshaking' as Connection['phase'], intervalMs: 250, refusedMethod: '' };
  const dial = (index: number) => dials.at(index) ?? expect.unreachable();
  const connect = (address: string) => dial(dials.push(new FakeConnection(address, clock.now(), network.phase)) - 1);
  const transport = { isSingleCluster: true, connect };
  const auth = new CredentialSource({ user: 'u', password: 'p' }, () => '', clock, silentLogger);
  const options = {
    clock,
    random,
    ...createConnectivity({
      transport,
      endpoints,
      auth,
      clock,
      random,
      logger: silentLogger,
      onStep: (step) => channel('quorate:connection').publish(step),
    }),
  };
  (function beat() {
    for (const [index, { state, streams }] of dials.entries()) {
      if (state === undefined) continue;
      const heartbeat = { memberId: BigInt(index), state, intervalMs: network.intervalMs };
      for (const stream of streams)
        if (stream.method !== network.refusedMethod) stream.deliver(HeartbeatFrame.encode({ heartbeat }).finish());
    }
    clock.setTimer(beat, 50);
  })();
  function startStream(method: string) {
    const failover = new Failover(options, {
      method,
      create: (link) => ({ link, onMessage: ignore, expectsReply: () => link.state === 'opening' }),
      onOpened: ({ link }) => link.markReady(),
      onEnd: ignore,
    });
    failover.start();
    return failover;
  }
  return { ...options, dials, dial, network, startStream };
}

function keepLease(setup: ReturnType<typeof setUp>, ttlMs = 600_000): void {
  const keeper = new LeaseKeeper(setup);
  const events = { onRenewed: ignore, onRisk: ignore, onLost: ignore };
  keeper.verify(keeper.keep({ id: leaseIdFrom(1n), sent: momentOf(setup.clock), ttlMs }, events));
}

/** Returns a client with two streams and a keepalive stream, which are served. */
async function served(endpoints?: string[], { intervalMs = 250, seed = 1 } = {}) {
  const setup = setUp(endpoints, seed);
  const { clock, dial, network, startStream } = setup;
  network.intervalMs = intervalMs;
  const [session, watch] = [startStream('Exchange'), startStream('Watch')];
  dial(0).serve();
  keepLease(setup);
  dial(0).streams[2]?.deliver(RENEWED);
  await clock.advance(100);
  return { ...setup, session, watch };
}

describe.each([[['a:1']], [['a:1', 'b:1', 'c:1']]])('a client with the endpoints %j', (endpoints) => {
  it('reconnects all streams with one dial, and keepalives first', async () => {
    const { clock, dials, dial } = await served(endpoints);
    dial(0).close();
    await clock.advance(500);
    expect(dials.map(({ methods }) => methods)).toEqual([[], ['LeaseKeepAlive', 'Exchange', 'Watch']]);
  });

  it('leaves a slow handshake to finish, and then closes the few that it has started beside it', async () => {
    const { clock, dials, dial, session } = await served(endpoints);
    dial(0).close();
    await clock.advance(19_000);
    expect([dial(1).phase, dials.length - 1]).toEqual(['handshaking', expect.toBeOneOf([5, 6])]);
    dial(1).serve();
    await clock.advance(100);
    expect([session.state, dials.filter(({ phase }) => phase !== 'closed')]).toEqual(['connected', [dial(1)]]);
  });

  it('keeps a connection whose handshake ends just before the timeout for the first message', async () => {
    const { clock, dial } = await served(endpoints);
    dial(0).close();
    await clock.advance(2_990);
    dial(1).phase = 'established';
    await clock.advance(2_000);
    expect(dial(1).methods).toHaveLength(3);
  });

  it('keeps dialing beside handshakes that never end, and reports them as unanswered', async () => {
    const { clock, rotation, dials, startStream } = setUp(endpoints);
    startStream('Exchange');
    await clock.advance(5_000);
    expect(dials).toHaveLength(4);
    expect(rotation.failureSummary).toBe(endpoints.map((address) => `${address}: no answer`).join('; '));
    await clock.advance(8_000);
    expect(dials).toHaveLength(5);
  });

  it('waits longer for a handshake if its member had many clients', async () => {
    const { clock, dials, dial } = await served(endpoints, { intervalMs: 1_000 });
    dial(0).close();
    await clock.advance(10_000);
    expect(dials).toHaveLength(2);
  });

  it('leaves a stopping member at once, however many clients it has, and uses it until another serves', async () => {
    const { clock, dials, dial } = await served(endpoints, { intervalMs: 3_000 });
    dial(0).state = ServingState.STOPPING;
    await clock.advance(100);
    expect(dials.map(({ methods }) => methods.length)).toEqual([3, 3]);
    dial(1).serve();
    await clock.advance(100);
    expect(dials.map(({ methods }) => methods.length)).toEqual([0, 3]);
  });

  it('dials again within a heartbeat interval if the TCP connection does not open', async () => {
    const { clock, dial, network } = await served(endpoints);
    network.phase = 'connecting';
    dial(0).close();
    await clock.advance(300);
    expect(dial(2).at - dial(1).at).toBe(250);
  });

  it('dials about twice per second while the cluster refuses connections', async () => {
    const { clock, dials, dial, network } = await served(endpoints);
    network.phase = 'connecting';
    for (let step = 0; step < 3_000; step += 1) {
      dial(-1).close();
      await clock.advance(20);
    }
    expect(dials.length).toBeLessThan(180);
    expect(clock.now() - dial(-1).at).toBeLessThan(3_000);
  });

  it.each(['large upload', 'large download', 'unary call'])(
    'moves its keepalives off a connection with a %s',
    async (kind) => {
      const { clock, dials, dial, session, connectionTo } = await served(endpoints);
      if (kind === 'unary call') connectionTo(dial(0).address);
      else if (kind === 'large upload') session.current?.link.send(new Uint8Array(100_000));
      else dial(0).streams[1]?.deliver(new Uint8Array(100_000));
      await clock.advance(1);
      dial(1).serve();
      await clock.advance(30_000);
      expect(dials.map(({ methods }) => methods)).toEqual([['Exchange', 'Watch'], ['LeaseKeepAlive']]);
    },
  );

  it('counts as served only while all its streams are', async () => {
    const { clock, connections, dial } = await served(endpoints);
    dial(0).close();
    await clock.advance(500);
    expect(connections.isServed).toBe(false);
    dial(1).serve();
    await clock.advance(500);
    expect(connections.isServed).toBe(true);
  });

  it('continues a shared login elsewhere if its connection breaks', async () => {
    const { clock, connections, tokens, dial } = await served(endpoints);
    const login = tokens.refresh(connections.to(dial(0).address));
    dial(0).close();
    dial(0).respond({ name: 'UNAVAILABLE', text: 'Connection dropped', wasSent: true }, undefined);
    await clock.advance(1);
    dial(1).respond({ name: 'OK', text: '', wasSent: true }, TOKEN);
    await login;
    expect(tokens.metadata()).toEqual({ token: 't' });
  });

  it('sends one login for all rejected streams, however long a live member takes', async () => {
    const { clock, dials, dial } = await served(endpoints);
    for (const stream of dial(0).streams)
      stream.end({ name: 'UNAUTHENTICATED', text: 'etcdserver: invalid auth token', wasSent: true });
    await clock.advance(2_900);
    expect(dials.map(({ calls }) => calls.size)).toEqual([1]);
    dial(0).respond({ name: 'OK', text: '', wasSent: true }, TOKEN);
    await clock.advance(1);
    expect(
      dial(0)
        .streams.slice(3)
        .map(({ metadata }) => metadata['token']),
    ).toEqual(['t', 't', 't']);
  });

  it('logs in on a third connection if two handshakes hang, and cancels their requests', async () => {
    const { clock, tokens, dials, dial } = setUp(endpoints);
    const login = tokens.refresh();
    await clock.advance(2_600);
    dial(2).serve();
    dial(2).respond({ name: 'OK', text: '', wasSent: true }, TOKEN);
    await login;
    await clock.advance(5_000);
    expect(dials.map(({ calls }) => calls.size)).toEqual([0, 0, 0]);
  });
});

describe('ConnectionManager', () => {
  it('does not wait for a handshake behind an address that has a silent member', async () => {
    const { clock, dial } = await served();
    dial(0).state = undefined;
    await clock.advance(1_300);
    expect([1, 2, 3].map((index) => dial(index).at)).toEqual([800, 1_050, 1_300]);
  });

  it('tries a further endpoint every second while handshakes hang', async () => {
    const { clock, dials, startStream } = setUp(['a:1', 'b:1', 'c:1', 'd:1', 'e:1']);
    startStream('Exchange');
    await clock.advance(4_000);
    expect(new Set(dials.map(({ address }) => address)).size).toBe(5);
  });

  it('dials its endpoint every few seconds for an overdue lease, although handshakes hang', async () => {
    const setup = setUp();
    const { clock, rotation, dials } = setup;
    rotation.learn(['unreachable:1']);
    keepLease(setup, 10_000);
    while (clock.now() < 9_800) {
      for (const one of dials) if (one.address !== 'a:1') one.close();
      await clock.advance(10);
    }
    expect(dials.findLast(({ address }) => address === 'a:1')?.at).toBeGreaterThan(7_500);
  });

  it('uses an established connection before it dials', async () => {
    const { clock, connections, dials, dial, watch } = await served(['a:1', 'b:1', 'c:1']);
    connections.to(dial(0).address === 'a:1' ? 'b:1' : 'a:1');
    dial(1).serve();
    dial(0).close();
    await clock.advance(5_000);
    expect([dials.length, watch.state]).toEqual([2, 'connected']);
  });

  it('spreads the first dial of many clients whose member has lost its leader', async () => {
    const delays = new Set<number>();
    for (let seed = 1; seed <= 10; seed += 1) {
      const { clock, dial } = await served(undefined, { intervalMs: 2_250, seed });
      dial(0).state = ServingState.LEADERLESS;
      await clock.advance(4_100);
      delays.add(dial(1).at - 150);
    }
    expect(delays.size).toBeGreaterThan(5);
    expect(Math.min(...delays)).toBeGreaterThanOrEqual(2_000);
  });

  it('keeps the connection on which a member refuses one stream, and backs off its dials', async () => {
    const { clock, dials, dial, session, network } = await served();
    network.refusedMethod = 'Watch';
    const refusal = { name: 'RESOURCE_EXHAUSTED', text: 'etcdserver: too many requests', wasSent: true } as const;
    for (let step = 0; step < 3_000; step += 1) {
      for (const connection of dials.filter(({ phase }) => phase !== 'closed')) {
        connection.phase = 'established';
        for (const stream of connection.streams) if (stream.method === 'Watch') stream.end(refusal);
      }
      await clock.advance(20);
    }
    expect([session.current?.link.connection.isRetired, dial(0).phase]).toEqual([false, 'established']);
    expect(dials.length).toBeLessThan(25);
  });

  it('separates keepalives from large unary calls with one dial if the member sends no heartbeats', async () => {
    const setup = setUp();
    const { clock, connections, dials, dial, network } = setup;
    network.phase = 'established';
    keepLease(setup);
    for (let step = 0; step < 100; step += 1) {
      for (const stream of dial(-1).streams) if (stream.sent.splice(0).length > 0) stream.deliver(RENEWED);
      connections.to('a:1').unary('', new Uint8Array(100_000), { timeoutMs: 1_000 }, ignore);
      for (const connection of dials) connection.respond({ name: 'OK', text: '', wasSent: true }, new Uint8Array());
      await clock.advance(100);
    }
    expect(dials.map(({ methods }) => methods)).toEqual([[], ['LeaseKeepAlive']]);
  });

  it('opens few streams while the DNS lookups of many endpoints hang', async () => {
    const { clock, dials, dial, network } = await served(
      ['a', 'b', 'c', 'd', 'e', 'f', 'g'].map((host) => `${host}:1`),
    );
    network.phase = 'resolving';
    dial(0).close();
    await clock.advance(15_000);
    expect(dials.flatMap(({ streams }) => streams).length).toBeLessThan(50);
  });

  it('starts no second DNS lookup beside a slow one', async () => {
    const { clock, dials, dial, network } = await served();
    network.phase = 'resolving';
    dial(0).close();
    await clock.advance(15_000);
    expect(dials).toHaveLength(2);
  });

  it('replaces a retired connection, and closes it after its last stream', () => {
    const { connections, dial } = setUp();
    const first = connections.to('a:1');
    const stream = first.stream('', {}, { onMessage: ignore, onEnd: ignore });
    first.retire();
    expect([connections.to('a:1') === first, dial(0).phase]).toEqual([false, 'handshaking']);
    stream.cancel();
    expect(dial(0).phase).toBe('closed');
  });

  it.each([
    [100, 'established'],
    [1_000, 'closed'],
  ])('after a unary timeout of %i ms, leaves the connection %s', async (timeoutMs, phase) => {
    const { clock, connections, dial } = setUp();
    connections.to('a:1').unary('', new Uint8Array(), { timeoutMs }, ignore);
    dial(0).serve();
    await clock.advance(timeoutMs);
    dial(0).respond({ name: 'DEADLINE_EXCEEDED', text: '', wasSent: true }, undefined);
    expect(dial(0).phase).toBe(phase);
  });
});

describe('the steps of the connection policy', () => {
  function traceSteps(): readonly ConnectionTrace[] {
    const steps: ConnectionTrace[] = [];
    const listener = (step: unknown): void => void steps.push(step as ConnectionTrace);
    subscribe('quorate:connection', listener);
    onTestFinished(() => void unsubscribe('quorate:connection', listener));
    return steps;
  }
  const dialReasons = (steps: readonly ConnectionTrace[]) =>
    steps.filter(({ kind }) => kind === 'dial').map(({ reason }) => reason);

  it('are published with their reasons', async () => {
    const { clock, dial } = await served();
    const steps = traceSteps();
    dial(0).close();
    await clock.advance(1_100);
    expect(steps.map(({ kind, address, reason }) => `${kind} ${address} ${reason}`)).toEqual([
      'dial a:1 no-connection',
      'reuse a:1 untried',
      'reuse a:1 untried',
      'dial a:1 slow-handshake',
    ]);
  });

  it('follow each other quickly after a member has become silent', async () => {
    const { clock, dial } = await served();
    const steps = traceSteps();
    dial(0).state = undefined;
    await clock.advance(1_000);
    expect(dialReasons(steps)).toEqual(['member-silent', 'still-searching']);
  });

  it('are few while a majority responds without a leader', async () => {
    const { clock, rotation, dials } = await served();
    rotation.learn(['a:1', 'a:1', 'a:1']);
    const steps = traceSteps();
    while (clock.now() < 5_000) {
      for (const one of dials)
        if (one.phase !== 'closed') [one.phase, one.state] = ['established', ServingState.LEADERLESS];
      await clock.advance(10);
    }
    expect(dialReasons(steps)).toEqual(['member-not-serving', 'outage', 'outage']);
  });

  it("spread a failed member's clients over the other members", async () => {
    const moves = new Set<string>();
    for (let seed = 1; seed <= 40; seed += 1) {
      const { clock, dial } = await served(['a:1', 'b:1', 'c:1'], { seed });
      dial(0).close();
      await clock.advance(1);
      moves.add(`${dial(0).address} ${dial(1).address}`);
    }
    expect(moves.size).toBe(6);
  });
});

it('a stream returns to the only voter although a learner sends a heartbeat before each refusal', async () => {
  const setup = setUp(['a:1', 'b:1', 'c:1']);
  const { clock, connections, dials, dial, startStream } = setup;
  const watch = startStream('Watch');
  const voter = dial(0).address;
  const learner = voter === 'a:1' ? 'b:1' : 'a:1';
  dial(0).serve();
  await clock.advance(100);
  // The watch keeps using a connection that new streams avoid.
  connections.lost(watch.current?.link.connection ?? expect.unreachable(), 'stream reset');
  const session = new Failover(setup, {
    method: 'Exchange',
    create: (link) => ({ link, onMessage: ignore, expectsReply: () => !link.isReady }),
    onEnd: ignore,
  });
  session.start();
  while (session.current === undefined && clock.now() < 30_000) {
    for (const one of dials.filter(({ phase }) => phase === 'handshaking')) {
      if (one.address === voter || one.address === learner) one.serve();
      else one.close();
    }
    await clock.advance(50);
    for (const { link } of session.all.filter(({ link }) => link.state === 'serving')) {
      if (link.member === voter) link.markReady();
      else link.fail({ kind: 'left', reason: 'learner', code: 'NOT_ON_LEARNER' });
    }
  }
  expect(session.current?.link.member).toBe(voter);
});
