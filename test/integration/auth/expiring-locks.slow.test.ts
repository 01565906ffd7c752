/** The permissions of expiring locks, through the SDK and over HTTP. */
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, extendLock, releaseLock } from '../../../client/index.ts';
import { startTimedMember } from '../../console/timed-member.ts';
import { requirePeer } from '../../harness/etcd.ts';

const owner = 'checkout-17';
const options = { owner, duration: 60_000 };
const DENIED = { code: 'PERMISSION_DENIED' };

describe.runIf(requirePeer('quorate'))('an expiring lock with authentication', () => {
  let member: Awaited<ReturnType<typeof startTimedMember>>;
  beforeEach(async () => {
    member = await startTimedMember();
    await member.enableAuth({
      both: ['readwrite', 'mutex/a/', 'mutex/b/'],
      onlyA: ['readwrite', 'mutex/a/'],
      reader: ['read', 'mutex/'],
    });
  });

  async function login(user: string): Promise<Client> {
    const client = await connect(member.server, { auth: { user, password: 'secret' }, clock: member.clock });
    onTestFinished(() => client.close({ timeout: 0 }));
    return client;
  }

  async function httpAs(user: string): Promise<(method: string, path: string) => Promise<number>> {
    const body = JSON.stringify({ name: user, password: 'secret' });
    const response = await fetch(`${member.url}/v3/auth/authenticate`, { method: 'POST', body });
    const headers = { authorization: ((await response.json()) as { token: string }).token };
    return async (method, path) => (await fetch(`${member.url}/locks/${path}`, { method, headers })).status;
  }

  it('needs write permission, which the owner ID does not replace', async () => {
    const [both, onlyA, reader] = [await login('both'), await login('onlyA'), await login('reader')];
    for (const isHeld of [false, true]) {
      if (isHeld) await both.mutex('a').tryAcquire(options);
      await expect(reader.mutex('a').tryAcquire(options)).rejects.toMatchObject(DENIED);
      await expect(reader.mutex('a').acquire(options)).rejects.toMatchObject(DENIED);
      await expect(extendLock(reader, 'a', options)).rejects.toMatchObject(DENIED);
      await expect(releaseLock(reader, 'a', { owner })).rejects.toThrow('mutex/a/');
    }
    expect([await extendLock(onlyA, 'a', options), await releaseLock(onlyA, 'a', { owner })]).toEqual([true, true]);
  });

  it('needs write permission for every name of a multiLock', async () => {
    const [both, onlyA] = [await login('both'), await login('onlyA')];
    await expect(onlyA.multiLock(['a', 'b']).tryAcquire(options)).rejects.toMatchObject(DENIED);
    expect(await both.multiLock(['a', 'b']).tryAcquire(options)).not.toBeNull();
    await expect(extendLock(onlyA, 'a', options)).rejects.toMatchObject(DENIED);
    await expect(releaseLock(onlyA, 'a', { owner })).rejects.toMatchObject(DENIED);
    await expect(onlyA.locks.request('a', { steal: true }, () => undefined)).rejects.toMatchObject(DENIED);
    expect(await (await httpAs('onlyA'))('DELETE', `a?owner=${owner}`)).toBe(403);
    expect(await releaseLock(both, 'a', { owner })).toBe(true);
  });

  it("needs no lease for a try-lock, and no permission for other users' expiring locks", async () => {
    const [both, onlyA, root] = [await login('both'), await login('onlyA'), await member.toolsOf('root')];
    await both.mutex('b').tryAcquire(options);
    const lock = await onlyA.mutex('a').tryAcquire(options);
    expect(await root.json('leases', 'ls')).toEqual([]);
    expect(await lock?.release()).toBe(true);
  });

  it('has the same permissions over HTTP', async () => {
    const [root, onlyA, reader] = [await httpAs('root'), await httpAs('onlyA'), await httpAs('reader')];
    expect(await root('POST', `a?owner=${owner}`)).toBe(200);
    for (const [method, path, status] of [
      ['POST', 'a?owner=other', 409],
      ['PUT', `a/renew?owner=${owner}`, 200],
      ['PUT', `a/renew?owner=${owner}&ttl=5`, 200],
      ['DELETE', `a?owner=${owner}`, 204],
    ] as const) {
      expect((await fetch(`${member.url}/locks/${path}`, { method })).status).toBe(401);
      expect([await reader(method, path), await onlyA(method, path)]).toEqual([403, status]);
    }
  });
});
