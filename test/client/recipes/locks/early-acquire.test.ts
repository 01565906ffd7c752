import { describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { startServer } from '../../../../server/index.ts';
import { errorOf, startWithClients } from '../../fixture.ts';
import { ROUND_TRIP_MS, type SlowNetwork, startSlowNetwork } from '../../slow-network.ts';

/** Longer than each test, so that no lock is freed by the expiry of its lease. */
const ttl = 600_000;

/** Starts a client's first lock, and returns when the cluster has granted it but the responses are still in flight. */
async function startInFlight(
  acquire: (client: Client) => Promise<unknown>,
): Promise<SlowNetwork & { client: Client; result: Promise<unknown> }> {
  const network = await startSlowNetwork(false);
  const { cluster } = network;
  const client = await cluster.advanceUntil(network.connect([cluster.leader.address]));
  const result = acquire(client).catch((error: unknown) => error);
  await cluster.advanceUntil(cluster.processOf(network.admin).sleep(ROUND_TRIP_MS / 8));
  return { ...network, client, result };
}

const heldCount = ({ cluster }: Pick<SlowNetwork, 'cluster'>): number | undefined =>
  cluster.leader.serving?.node.machine.grants.size;

describe('an acquire request that is sent with its lease request', () => {
  it('is withdrawn after a cancellation, while another lock keeps the lease alive', async () => {
    const canceling = new AbortController();
    const { cluster, admin, client, result } = await startInFlight((own) =>
      own.mutex('m').acquire({ ttl, signal: canceling.signal }),
    );
    expect(heldCount({ cluster })).toBe(1);
    const second = client.mutex('second').acquire({ ttl });
    canceling.abort();
    expect(await result).toMatchObject({ code: 'CANCELED' });
    await cluster.advanceUntil(admin.mutex('m').acquire());
    expect((await cluster.advanceUntil(second)).state).toBe('held');
  });

  it('leaves no lock and no lease when the client closes', async () => {
    const { cluster, client, result } = await startInFlight((own) => own.mutex('m').acquire({ ttl, lockDelay: ttl }));
    expect(heldCount({ cluster })).toBe(1);
    await cluster.advanceUntil(client.close());
    expect(await result).toMatchObject({ code: 'CLOSED' });
    expect([heldCount({ cluster }), cluster.leader.serving?.node.machine.leases.size]).toEqual([0, 0]);
  });

  it('is not used with releaseOnDisconnect, whose lease must be bound first', async () => {
    expect(heldCount(await startInFlight((own) => own.mutex('m').acquire({ releaseOnDisconnect: true })))).toBe(0);
  });

  it.each([0, 7_000, 70_000])(
    'does not block its own call after a lost reply and %i ms of outage',
    async (isolateFor) => {
      const { cluster, client, other } = await startWithClients();
      cluster.dropNextReply(client, { isolateFor });
      const lock = await cluster.advanceUntil(client.mutex('m').tryAcquire({ ttl }), { timeLimit: 90_000 });
      expect(await other.mutex('m').tryAcquire()).toBeNull();
      expect(await lock?.release()).toBe(true);
      expect(await other.mutex('m').tryAcquire()).not.toBeNull();
    },
  );

  it('is withdrawn after the outage in which its call timed out', async () => {
    const { cluster, client, other } = await startWithClients();
    cluster.dropNextReply(client, { isolateFor: 20_000 });
    const error = await errorOf(cluster, client.mutex('m').acquire({ ttl, timeout: 1_000 }));
    expect(error).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    expect(await other.mutex('m').tryAcquire()).toBeNull();
    expect((await cluster.advanceUntil(other.mutex('m').acquire())).state).toBe('held');
  });

  it('does not delay close in the outage in which its call timed out', async () => {
    const { cluster, client } = await startWithClients();
    cluster.dropNextReply(client, { isolateFor: 60_000 });
    await errorOf(cluster, client.mutex('m').acquire({ ttl, timeout: 1_000 }));
    await cluster.advance(10_000);
    await expect(cluster.advanceUntil(client.close(), { timeLimit: 1_000 })).resolves.toBeUndefined();
  });

  it('gets a lease of its own although the random option is constant', async () => {
    const server = await startServer({ dataDir: ':memory:' });
    const open = () => connect(server, { random: { below: () => 0 } });
    const [holder, other] = [await open(), await open()];
    onTestFinished(() => other.close().then(() => server.stop()));
    const lock = await holder.mutex('m').acquire();
    await other.kv.put('k', 'v', { ttl });
    expect(
      await other
        .mutex('m')
        .tryAcquire()
        .catch(() => null),
    ).toBeNull();
    expect(await lock.release()).toBe(true);
    await holder.close();
    expect(await other.kv.get('k')).not.toBeNull();
  });
});
