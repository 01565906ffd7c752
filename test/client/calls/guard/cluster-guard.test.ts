/** Tests the timing of the cluster guard and the outcomes of guarded calls, with fake members on a virtual clock. */
import { StatusResponse } from '../../../../proto/gen/etcd/maintenance.ts';
import { expect, it } from 'vitest';
import { type CallStatus, type Client, connect, type Connection } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';
import { asEtcd } from '../../etcd-transport.ts';

interface FakeMember {
  readonly clusterId?: bigint;
  readonly state?: 'down' | 'silent' | 'slow' | 'leaderless' | 'withoutStatus' | 'otherUsers';
}

/** Members a:1 and b:1 that behave like etcd. The client starts at a:1. */
class Setup {
  readonly clock = new VirtualClock();
  readonly calls: string[] = [];
  a: FakeMember;
  b: FakeMember;

  constructor(a: FakeMember, b: FakeMember) {
    this.a = a;
    this.b = b;
  }

  connect(): Promise<Client> {
    const transport = asEtcd({ connect: (address) => this.#connection(address === 'a:1' ? 'a' : 'b') });
    const options = { transport, clock: this.clock, random: { below: () => 0 }, logger: silentLogger };
    return this.run(connect('a:1,b:1', options));
  }

  async run<T>(work: Promise<T>): Promise<T> {
    const settled = Promise.allSettled([work]);
    while ((await Promise.race([settled, Promise.resolve()])) === undefined) await this.clock.advance(10);
    return work;
  }

  #connection(name: 'a' | 'b'): Connection {
    return {
      bytesReceived: this[name].state === 'slow' ? 1 : 0,
      close: () => undefined,
      stream: () => expect.unreachable(),
      unary: (path, _request, { timeoutMs, metadata }, done) => {
        const { clusterId = 1n, state } = this[name];
        const method = path.split('/').at(-1);
        this.calls.push(`${method} ${name}`);
        const fail = (code: CallStatus['name'], text = ''): void =>
          done({ name: code, text, wasSent: state !== 'down' }, undefined);
        const respond = (): void => {
          if (state === 'down' || state === 'silent') return fail('UNAVAILABLE');
          if (state === 'leaderless' && (method === 'Put' || metadata?.['hasleader'] === 'true'))
            return fail('UNAVAILABLE', 'etcdserver: no leader');
          if (state === 'withoutStatus' && method === 'Status') return fail('UNIMPLEMENTED');
          if (state === 'otherUsers') return fail('UNAUTHENTICATED', 'etcdserver: user name is empty');
          const response = StatusResponse.fromPartial({ header: { clusterId, revision: clusterId } });
          done({ name: 'OK', text: '', wasSent: true }, StatusResponse.encode(response).finish());
        };
        const timer = this.clock.setTimer(respond, state === 'silent' ? timeoutMs : state === 'slow' ? 1_500 : 1);
        return () => timer.cancel();
      },
    };
  }
}

it('the client checks the cluster ID of each healthy endpoint once, while calls keep following', async () => {
  const setup = new Setup({}, {});
  const { kv } = await setup.connect();
  for (let count = 0; count < 3; count += 1) {
    await setup.run(kv.put('k', 'v'));
    await setup.clock.advance(4_000);
  }
  expect(setup.calls.filter((call) => call.startsWith('Status'))).toEqual(['Status a', 'Status b']);
});

it.each([
  ['down', 50],
  ['leaderless', 50],
  ['silent', 250],
] as const)(
  'an endpoint that is %s cannot stall the cluster ID check: connect and a write finish within %i ms',
  async (state, ms) => {
    const setup = new Setup({}, { clusterId: 2n, state });
    const startedAt = setup.clock.now();
    await setup.run((await setup.connect()).kv.put('k', 'v'));
    expect(setup.clock.now() - startedAt).toBeLessThanOrEqual(ms);
  },
);

it('the client follows a cluster at all of its addresses, despite a proxy that blocks probes', async () => {
  const setup = new Setup({}, {});
  const { kv } = await setup.connect();
  setup.a = setup.b = { clusterId: 2n, state: 'withoutStatus' };
  await setup.run(kv.get('k'));
  expect(await setup.run(kv.put('k', 'v'))).toMatchObject({ revision: 2 });
});

it("connect waits for a slow endpoint's cluster ID, and fails with MULTIPLE_CLUSTERS if that ID differs", async () => {
  await expect(new Setup({}, { clusterId: 2n, state: 'slow' }).connect()).rejects.toMatchObject({
    code: 'MULTIPLE_CLUSTERS',
  });
});

it('during a leader election, a write does not fail over to an endpoint that belongs to another cluster', async () => {
  const setup = new Setup({}, {});
  const { kv } = await setup.connect();
  Object.assign(setup, { a: { state: 'leaderless' }, b: { clusterId: 2n } });
  await expect(setup.run(kv.put('k', 'v'))).rejects.toMatchObject({ outcome: 'notApplied' });
  setup.a = {};
  expect(await setup.run(kv.put('k', 'v'))).toMatchObject({ revision: 1 });
  expect(setup.calls).not.toContain('Put b');
});

it('a write that times out while the cluster IDs of the endpoints are checked is never sent', async () => {
  const setup = new Setup({}, {});
  const { kv } = await setup.connect();
  Object.assign(setup, { a: { state: 'leaderless' }, b: { clusterId: 2n } });
  await expect(setup.run(kv.put('k', 'v', { timeout: 1_000 }))).rejects.toMatchObject({ outcome: 'notApplied' });
  await setup.clock.advance(10_000);
  expect(setup.calls).not.toContain('Put b');
});

it("a write fails with an unknown outcome if its response has another cluster's ID", async () => {
  const setup = new Setup({}, {});
  const { kv } = await setup.connect();
  setup.a = { clusterId: 2n };
  await expect(setup.run(kv.put('k', 'v'))).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'unknown' });
  expect(await setup.run(kv.put('k', 'v'))).toMatchObject({ revision: 1 });
});

it('a write on an idle connection is not sent to another cluster that has taken over the address', async () => {
  const setup = new Setup({}, {});
  const { kv } = await setup.connect();
  await setup.clock.advance(5_000);
  setup.a = { clusterId: 2n };
  expect(await setup.run(kv.put('k', 'v'))).toMatchObject({ revision: 1 });
  expect(setup.calls).not.toContain('Put a');
});

it('an etcd that hides its cluster ID behind a login is skipped, unless it has the address of a member', async () => {
  const setup = new Setup({}, { state: 'down' });
  const { kv } = await setup.connect();
  Object.assign(setup, { a: { state: 'down' }, b: { state: 'otherUsers' } });
  setup.clock.setTimer(() => (setup.a = {}), 100);
  expect(await setup.run(kv.put('k', 'v'))).toMatchObject({ revision: 1 });
  setup.a = { state: 'otherUsers' };
  await expect(setup.run(kv.put('k', 'v'))).rejects.toMatchObject({ code: 'AUTHENTICATION_FAILED' });
});
