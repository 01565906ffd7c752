/** A REST request that names one lock and a lease. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { startTimedMember } from '../../../console/timed-member.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { serveMember } from '../../rpc/served-member.ts';
import { acquire } from '../../state/grant-commands.ts';

interface Lock {
  readonly lease: string;
}

async function start() {
  const member = await startTimedMember();
  const send = (method: string, path: string, authorization = ''): Promise<Response> =>
    fetch(member.url + path, { method, headers: authorization === '' ? {} : { authorization } });
  const leaseOf = async (name: string): Promise<string | undefined> =>
    ((await (await send('GET', `/locks/${name}`)).json()) as { holders: Lock[] }).holders[0]?.lease;
  return { ...member, send, leaseOf, service: await member.client('service', '') };
}

describe.runIf(requirePeer('quorate'))('DELETE /locks/NAME with the lease of an SDK client', () => {
  it('ends only that lock, and notifies its holder', async () => {
    const { service, clock, send, leaseOf, json } = await start();
    const [named, other] = [await service.mutex('a').acquire(), await service.mutex('b').acquire()];
    const term = await service.election('scheduler').campaign();
    const path = `/locks/a?lease=${await leaseOf('a')}`;
    expect(await leaseOf('b')).toBe(await leaseOf('a'));
    expect([(await send('DELETE', path)).status, (await send('DELETE', path)).status]).toEqual([204, 404]);
    await clock.advance(30_000);
    expect([named.state, other.state, term.state]).toEqual(['lost', 'held', 'held']);
    expect(named.signal.reason).toMatchObject({ code: 'GRANT_LOST' });
    expect(JSON.stringify(await json('events'))).toContain('grant-forced');
  });

  it('keeps the lock unavailable for its lock-delay, because the holder may still be working', async () => {
    const { service, clock, send, leaseOf } = await start();
    await service.mutex('a').acquire({ lockDelay: 20_000 });
    expect((await send('DELETE', `/locks/a?lease=${await leaseOf('a')}`)).status).toBe(204);
    await clock.advance(19_000);
    expect((await send('POST', '/locks/a')).status).toBe(409);
    await clock.advance(2_000);
    expect((await send('POST', '/locks/a')).status).toBe(200);
  });

  it('needs write permission for all names of that lock, and for nothing else on the lease', async () => {
    const { service, url, send, leaseOf, enableAuth } = await start();
    for (const name of ['a', 'b']) await service.mutex(name).acquire();
    await service.multiLock(['c', 'd']).acquire();
    const lease = await leaseOf('a');
    await enableAuth({ eve: ['readwrite', 'mutex/a/', 'mutex/c/'] });
    const login = await fetch(`${url}/v3/auth/authenticate`, {
      method: 'POST',
      body: '{"name":"eve","password":"secret"}',
    });
    const { token } = (await login.json()) as { token: string };
    const statuses: number[] = [];
    for (const name of ['b', 'c', 'a'])
      statuses.push((await send('DELETE', `/locks/${name}?lease=${lease}`, token)).status);
    expect(statuses).toEqual([403, 403, 204]);
  });
});

it('DELETE /locks/NAME logs an audit line when it takes the lock from another client', async () => {
  const info = vi.spyOn(silentLogger, 'info');
  onTestFinished(() => info.mockRestore());
  const member = await serveMember();
  await member.leases.grant({ id: 7n, ttl: 60n });
  await member.grants.acquire(acquire('sdk', 7n, { names: ['mutex/a'] }));
  await member.http('/locks/a?lease=7', { method: 'DELETE' });
  expect(info).toHaveBeenCalledWith('audit', expect.objectContaining({ call: 'DELETE /locks', target: 'mutex/a' }));
});

describe('DELETE /locks/NAME with the lease that POST has created', () => {
  it('revokes the lease with its keys', async () => {
    const member = await serveMember();
    const { lease } = JSON.parse((await member.http('/locks/a', { method: 'POST' })).body) as Lock;
    await member.http(`/kv/key?lease=${lease}`, { method: 'PUT' });
    expect([
      (await member.http('/kv/key')).status,
      (await member.http(`/locks/a?lease=${lease}`, { method: 'DELETE' })).status,
    ]).toEqual([200, 204]);
    expect([(await member.http('/kv/key')).status, member.node.machine.leases.size]).toEqual([404, 0]);
  });

  it('also does so for a stored holder whose attempt ID has no prefix', async () => {
    const member = await serveMember();
    await member.leases.grant({ id: 7n, ttl: 60n });
    await member.grants.acquire(
      acquire(crypto.randomUUID(), 7n, { names: ['a', 'mutex/a'], metadata: 'curl/8.5.0 at ::1' }),
    );
    expect([
      (await member.http('/locks/a?lease=7', { method: 'DELETE' })).status,
      member.node.machine.leases.size,
    ]).toEqual([204, 0]);
  });
});

describe.runIf(requirePeer('quorate'))('PUT /locks/NAME/renew', () => {
  it.each(['b/renew?', 'a/renew?namespace=other/&'])('returns 404 for %s, but renews the lease', async (path) => {
    const { clock, send, leaseOf } = await start();
    const { lease } = (await (await send('POST', '/locks/a?ttl=10')).json()) as Lock;
    await clock.advance(8_000);
    expect((await send('PUT', `/locks/${path}lease=${lease}`)).status).toBe(404);
    await clock.advance(8_000);
    expect(await leaseOf('a')).toBe(lease);
  });

  it('warns that the lease of an SDK client is renewed as a whole', async () => {
    const { service, send, leaseOf } = await start();
    await service.mutex('sdk').acquire();
    await send('POST', '/locks/rest');
    const renew = async (name: string): Promise<unknown> => {
      const { status, headers } = await send('PUT', `/locks/${name}/renew?lease=${await leaseOf(name)}`);
      return [status, headers.get('quorate-warning')];
    };
    expect(await renew('sdk')).toEqual([200, expect.stringContaining('renews all its locks and keys')]);
    expect(await renew('rest')).toEqual([200, null]);
  });
});
