/** A client whose streams and logins are real, and whose members the test plays. */
import { AuthenticateResponse } from '@quorate/proto/etcd/auth.js';
import { LeaseKeepAliveResponse } from '@quorate/proto/etcd/lease.js';
import { HeartbeatFrame, ServingState } from '@quorate/proto/quorate/v1/heartbeat.js';
import { expect } from 'vitest';
import { createConnectivity } from '../../../client/calls/connectivity.js';
import { CredentialSource } from '../../../client/calls/credentials.js';
import { Failover } from '../../../client/calls/failover/failover.js';
import { LeaseKeeper } from '../../../client/calls/stream/lease-keeper.js';
import { leaseIdFrom } from '../../../client/core/ids.js';
import { momentOf } from '../../../client/core/lease-deadline.js';
import { silentLogger } from '../../../client/lib/logger.js';
import type { Connection, UnaryDone } from '../../../client/transport/transport.js';
import { seededRandom } from '../../../server/lib/random.js';
import { VirtualClock } from '../../server/node/virtual-clock.js';
import { ScriptedStream } from '../scripted-streams.js';

export const ignore = (): void => undefined;
export const TOKEN = AuthenticateResponse.encode(AuthenticateResponse.fromPartial({ token: 't' })).finish();
export const RENEWED = LeaseKeepAliveResponse.encode(
  LeaseKeepAliveResponse.fromPartial({ ID: 1n, TTL: 600n }),
).finish();

class FakeConnection implements Connection {
  readonly streams: ScriptedStream[] = [];
  readonly calls = new Set<UnaryDone>();
  /** The state in the member's heartbeats, or undefined while the member is silent. */
  state: ServingState | undefined;

  constructor(
    readonly address: string,
    readonly at: number,
    public phase: Connection['phase'],
  ) {}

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

export function setUp(endpoints = ['a:1'], seed = 1) {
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
    ...createConnectivity({ transport, endpoints, auth, clock, random, logger: silentLogger }),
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

export function keepLease(setup: ReturnType<typeof setUp>, ttlMs = 600_000): void {
  const keeper = new LeaseKeeper(setup);
  const events = { onRenewed: ignore, onRisk: ignore, onLost: ignore };
  keeper.verify(keeper.keep({ id: leaseIdFrom(1n), sent: momentOf(setup.clock), ttlMs }, events));
}

/** Returns a client with two streams and a keepalive stream, which are served. */
export async function served(endpoints?: string[], { intervalMs = 250, seed = 1 } = {}) {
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
