/** Tests how long the leader keeps leases with an outage grace. Their TTL is 10 s. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { MEMBER } from '../../../../server/state/model/caller.ts';
import { NodeCluster } from '../node-cluster.ts';

/** Starts three members, of which member 1 leads. Clients use member 2. */
async function start() {
  const cluster = new NodeCluster(3, { heartbeatMs: 250, electionMs: 1_000, checkInvariants: false });
  onTestFinished(() => expect(cluster.fatals).toEqual([]));
  await cluster.startAll();
  cluster.member(1n).node.campaign();
  await cluster.untilLeader();
  await cluster.quiet();
  const member = () => cluster.member(2n);
  const advance = (ms: number) => cluster.clock.advance(ms);
  const exists = (id = 1n): boolean => member().node.machine.leases.get(id) !== undefined;
  return {
    cluster,
    member,
    advance,
    exists,
    grant: (id = 1n, outageGraceMs = 120_000) => cluster.run(member().leases.grant({ id, ttl: 10n, outageGraceMs })),
    renew: async (id: bigint) => expect((await cluster.run(member().leases.keepAlive(id))).ttl).toBe(10n),
    /** Connects an idle client, which only responds to pings. */
    connect: () => {
      let [pings, responses] = [0, 0];
      const received = (): number => (client.isSilent ? responses : (responses = pings));
      const client = { isSilent: false, close: member().node.clients.add({ received, ping: () => (pings += 1) }) };
      return client;
    },
    expectExpiryIn: async (ms: number) => {
      await advance(ms - 400);
      expect(exists()).toBe(true);
      await advance(700);
      expect(exists()).toBe(false);
    },
  };
}

describe('the grant of a lease with an outage grace', () => {
  it('causes client reports only while the lease exists', async () => {
    const { cluster, member, grant, connect, advance } = await start();
    const isReporting = async (): Promise<boolean> => {
      const kinds = new Set<string>();
      await advance(500);
      cluster.network = ({ message }) => {
        kinds.add(message.kind);
        return [1];
      };
      await advance(1_000);
      return kinds.has('clientReport');
    };
    connect();
    expect(await grant(2n, 0)).not.toHaveProperty('outageGraceMs');
    expect(await isReporting()).toBe(false);
    expect(await grant()).toMatchObject({ outageGraceMs: 120_000 });
    expect(await isReporting()).toBe(true);
    await cluster.run(member().leases.revoke(1n));
    expect(await isReporting()).toBe(false);
  });

  it('is rejected above the maximum', async () => {
    const { grant } = await start();
    await expect(grant(1n, 86_400_001)).rejects.toThrow('86400001, at most 86400000');
  });
});

describe('a lease with an outage grace expires after its TTL', () => {
  it('beside an idle client of a follower, although its own connection stays open', async () => {
    const { connect, grant, expectExpiryIn } = await start();
    connect().isSilent = true;
    connect();
    await grant();
    await expectExpiryIn(10_000);
  });

  it('beside a client that polls on new connections', async () => {
    const { member, advance, grant, expectExpiryIn } = await start();
    await grant();
    for (let poll = 0; poll < 4; poll += 1) {
      await advance(2_000);
      member().node.clients.called();
    }
    await expectExpiryIn(2_000);
  });

  it.each([false, true])('beside a client that always renews late (reconnects: %s)', async (reconnects) => {
    const { connect, advance, grant, renew, expectExpiryIn } = await start();
    const client = connect();
    await grant(2n);
    if (reconnects) await advance(9_000).then(() => renew(2n));
    await grant();
    await advance(9_000);
    if (reconnects) client.close();
    connect();
    await renew(2n);
    await expectExpiryIn(1_000);
  });

  it('together with an ordinary lease after a leader change', async () => {
    const { cluster, connect, advance, grant, renew, exists } = await start();
    connect();
    await grant(3n, 1_000);
    for (let round = 0; round < 4; round += 1) await advance(3_000).then(() => renew(3n));
    await grant();
    await grant(2n, 0);
    cluster.crash(1n);
    await advance(9_000);
    await renew(3n);
    await cluster.until(() => !exists(2n));
    expect(exists()).toBe(false);
  });
});

describe('a lease with an outage grace waits', () => {
  it.each([7_000, 15_000, 60_000].flatMap((ms) => [[ms, 'silent'] as const, [ms, 'closed'] as const]))(
    'for a TTL after %i ms with %s connections',
    async (ms, kind) => {
      const { connect, advance, grant, exists, expectExpiryIn } = await start();
      const client = connect();
      await grant();
      await grant(2n, 0);
      await advance(3_300);
      client.isSilent = true;
      if (kind === 'closed') client.close();
      await advance(ms);
      expect(exists(2n)).toBe(false);
      if (kind === 'closed') connect();
      client.isSilent = false;
      await expectExpiryIn(10_000);
    },
  );

  it.each([
    [8, 10_000],
    [1, 1_000],
  ])('beside a connected client only if many others are late: %i give %i ms', async (clients, ms) => {
    const { cluster, member, connect, advance, grant, expectExpiryIn } = await start();
    connect();
    const others = [2n, 3n, 4n, 5n, 6n, 7n, 8n, 9n];
    for (const id of [...others, 1n]) await grant(id);
    await advance(9_000);
    const renew = (id: bigint, at: number) => member().leases.keepAlive(id, { address: `app:${at % clients}` });
    await cluster.run(Promise.all(others.map(renew)));
    await expectExpiryIn(ms);
  });

  it('for its clients after a restart of all members', async () => {
    const { cluster, connect, advance, grant, expectExpiryIn } = await start();
    await grant();
    await cluster.stopAll();
    await cluster.startAll();
    await advance(20_000);
    connect();
    await expectExpiryIn(10_000);
  });

  it.each(['proxy restart', 'freeze', 'lost quorum', 'restart'])('while clients return after a %s', async (fault) => {
    const { cluster, connect, advance, grant, renew, expectExpiryIn } = await start();
    const client = connect();
    for (let id = 1n; id <= 12n; id += 1n) await grant(id);
    await advance(2_000);
    if (fault === 'proxy restart') client.close();
    for (const id of cluster.ids) {
      if (fault === 'freeze') cluster.pause(id);
      if (fault === 'lost quorum') cluster.isolate(id);
      if (fault === 'restart') cluster.crash(id);
    }
    if (fault !== 'proxy restart') await advance(15_000);
    for (const id of cluster.ids) cluster.resume(id);
    cluster.heal();
    await cluster.startAll();
    connect();
    for (let id = 2n; id <= 12n; id += 1n) {
      // The load of a returning fleet can cause an election.
      if (id === 7n) await cluster.run((await cluster.untilLeader()).node.handOver());
      await advance(4_000);
      await renew(id);
    }
    await expectExpiryIn(5_000);
  });

  it('at most for its grace, with an event and a TTL of 0', async () => {
    const { cluster, member, advance, grant, expectExpiryIn } = await start();
    const { node, diagnosis } = cluster.member(1n);
    diagnosis.start();
    await grant(1n, 15_000);
    await advance(20_000);
    expect(node.waitingLeases).toBe(1);
    expect(diagnosis.warnings()).toEqual([expect.stringContaining('wait for their clients')]);
    expect(await cluster.run(member().leases.timeToLive({ id: 1n, keys: false }))).toMatchObject({ ttl: 0n });
    await expectExpiryIn(5_000);
    expect(node.waitingLeases).toBe(0);
    expect(diagnosis.events(0, 100, MEMBER).filter(({ kind }) => kind === 'leases-waiting')).toHaveLength(1);
  });

  it('for the quorum of a renewal that arrives just before the end of its grace', async () => {
    const { cluster, advance, grant, renew, exists } = await start();
    await grant(1n, 5_000);
    await advance(14_900);
    cluster.network = ({ message }) => [message.kind === 'raft' ? 150 : 1];
    await renew(1n);
    await advance(2_000);
    expect(exists()).toBe(true);
  });
});

describe('a lease in a fleet with an outage grace', () => {
  /** Grants the leases 2 to `leases`, while one client has been connected for a minute. */
  async function startFleet(leases: number) {
    const fixture = await start();
    const { cluster, member, connect, advance } = fixture;
    const client = connect();
    await advance(60_000);
    const grant = (id: number) => member().leases.grant({ id: BigInt(id), ttl: 10n, outageGraceMs: 120_000 });
    await cluster.run(Promise.all(Array.from({ length: leases - 1 }, (_, at) => grant(at + 2))));
    const electMember3 = async (): Promise<void> => {
      cluster.member(1n).node.transferLeadership(3n);
      await advance(50);
      expect(await cluster.untilLeader()).toBe(cluster.member(3n));
    };
    return { ...fixture, client, electMember3 };
  }

  it('expires after its TTL if it is among the first leases with a grace', async () => {
    const { grant, expectExpiryIn } = await startFleet(500);
    await grant();
    await expectExpiryIn(10_000);
  });

  it.each(['the first grant', 'a deploy', 'a member restart'])(
    'expires a TTL after an election that is 8 s after %s',
    async (event) => {
      const { cluster, client, connect, advance, grant, electMember3, expectExpiryIn } = await startFleet(500);
      if (event === 'a deploy') {
        client.close();
        connect();
      }
      if (event === 'a member restart') {
        cluster.crash(3n);
        await cluster.startAll();
      }
      await advance(8_000);
      await grant();
      await electMember3();
      await expectExpiryIn(10_000);
    },
  );

  it.each([
    [500, 15_000],
    [1_500, 30_000],
  ])('waits for a slow return after a proxy restart: %i leases for %i ms', async (leases, ms) => {
    const { client, connect, advance, grant, expectExpiryIn } = await startFleet(leases);
    await grant();
    await advance(1_000);
    client.close();
    connect();
    await expectExpiryIn(ms - 1_000);
  });

  it('waits as long after the end of a silence', async () => {
    const { client, connect, advance, grant, expectExpiryIn } = await startFleet(500);
    await grant();
    client.close();
    await advance(60_000);
    connect();
    await expectExpiryIn(15_000);
  });

  it('waits although its last renewal followed the first reconnect', async () => {
    const { client, connect, advance, grant, expectExpiryIn } = await startFleet(500);
    await advance(1_000);
    connect();
    await advance(1_000);
    await grant();
    client.close();
    await expectExpiryIn(14_000);
  });

  it('waits through an election that follows a proxy restart', async () => {
    const { client, connect, advance, grant, electMember3, expectExpiryIn } = await startFleet(500);
    await grant();
    await advance(3_000);
    client.close();
    connect();
    await advance(1_000);
    await electMember3();
    await expectExpiryIn(14_000);
  });

  it('expires after its TTL once it has returned from an outage', async () => {
    const { client, connect, advance, grant, renew, expectExpiryIn } = await startFleet(1_000);
    await grant();
    client.close();
    await advance(11_000);
    connect();
    for (const ms of [1_000, 3_000]) await advance(ms).then(() => renew(1n));
    await expectExpiryIn(10_000);
  });

  it('expires after its TTL if it is granted after an outage, while the other leases still wait', async () => {
    const { client, connect, advance, grant, expectExpiryIn } = await startFleet(1_000);
    client.close();
    await advance(1_000);
    connect();
    await advance(5_000);
    await grant();
    await expectExpiryIn(10_000);
  });
});

it('a lease with an outage grace expires after its TTL while an unrelated HTTP request waits', async () => {
  const { member, grant, expectExpiryIn } = await start();
  member().node.clients.openCall();
  await grant(1n);
  await expectExpiryIn(10_000);
});
