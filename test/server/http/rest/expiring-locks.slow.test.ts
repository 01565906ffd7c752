/** The REST API at /locks/NAME with `owner`. */
import { type ClientRequest, request } from 'node:http';
import { beforeEach, describe, expect, it } from 'vitest';
import { extendLock, releaseLock } from '../../../../client/index.ts';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import type { GrantEntry } from '../../../../server/state/model/grant-entry.ts';
import { startTimedMember } from '../../../console/timed-member.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { type HttpResponse, type ServedMember, serveMember } from '../../rpc/served-member.ts';

describe.runIf(requirePeer('quorate'))('an expiring lock over HTTP', () => {
  async function start() {
    const member = await startTimedMember();
    const send = async (method: string, path: string): Promise<unknown> => {
      const response = await fetch(`${member.url}/locks/${path}`, { method });
      return response.status === 200 ? response.json() : response.status;
    };
    return { ...member, send };
  }

  it('ends after its ttl, which a renewal restarts or replaces', async () => {
    const { clock, send } = await start();
    const lock = await send('POST', 'a?owner=job%2F1&ttl=12');
    expect(lock).toEqual({ name: 'a', token: expect.any(Number), owner: 'job/1', ttl: 12 });
    await clock.advance(2_000);
    expect(await send('GET', 'a')).toMatchObject({ holders: [{ owner: 'job/1', remaining: expect.closeTo(10, 0) }] });
    expect(await send('PUT', 'a/renew?owner=job/1')).toEqual(lock);
    await clock.advance(11_000);
    expect(await send('PUT', 'a/renew?owner=job/1&ttl=5')).toEqual({ ...(lock as object), ttl: 5 });
    await clock.advance(4_999);
    expect(await send('POST', 'a')).toBe(409);
    await clock.advance(500);
    for (const path of ['a/renew?owner=job/1', 'a/renew?owner=job/1&ttl=5']) expect(await send('PUT', path)).toBe(404);
    expect(await send('DELETE', 'a?owner=job/1')).toBe(404);
  });

  it('is extended and released by the SDK, and the reverse', async () => {
    const { client, send } = await start();
    const sdk = await client('sdk');
    await send('POST', 'a?namespace=shop/&owner=ü');
    expect(await sdk.mutex('a').tryAcquire()).toBeNull();
    expect(await extendLock(sdk, 'a', { owner: 'ü', duration: 1_000 })).toBe(true);
    expect(await releaseLock(sdk, 'a', { owner: 'ü' })).toBe(true);
    const { owner, token } = await sdk.mutex('a').acquire({ duration: 1_500 });
    expect(await send('PUT', `a/renew?namespace=shop/&owner=${owner}`)).toEqual({ name: 'a', token, owner, ttl: 1.5 });
    for (const query of ['namespace=shop/&owner=other', `owner=${owner}`, 'namespace=shop/&lease=0'])
      expect(await send('DELETE', `a?${query}`)).toBe(404);
    expect(await send('DELETE', `a?namespace=shop/&owner=${owner}`)).toBe(204);
    expect(await sdk.mutex('a').tryAcquire()).not.toBeNull();
  });
});

describe('POST /locks/NAME?owner', () => {
  let member: ServedMember;
  beforeEach(async () => {
    member = await serveMember();
  });
  const send = (method: string, path: string): Promise<HttpResponse> => member.http(`/locks/${path}`, { method });
  const holder = (): GrantEntry | undefined => member.node.machine.grants.queue('mutex/a')?.firstHolder;
  const waiter = (): GrantEntry | undefined => member.node.machine.grants.queue('mutex/a')?.waiting[0];
  const leftovers = (): number[] => [member.node.machine.grants.size, member.node.machine.leases.size];
  const WAITING = 'a?owner=next&wait=60&ttl=3600';

  /** Holds the lock, and queues a request. The returned function releases the lock, and returns that request's response. */
  async function queueBehindHolder(): Promise<() => Promise<HttpResponse>> {
    await send('POST', 'a?owner=first');
    const waiting = send('POST', WAITING);
    await expect.poll(waiter).toBeDefined();
    return () => send('DELETE', 'a?owner=first').then(() => waiting);
  }

  function open(path: string): ClientRequest {
    return request(`${member.url}/locks/${path}`, { method: 'POST', agent: false })
      .on('error', () => undefined)
      .end();
  }

  /** Runs `action` when the member's next command of this kind has been applied, before the request continues. */
  function after(kind: string, action: () => unknown): void {
    const acquire = member.grants.acquire.bind(member.grants);
    member.grants.acquire = async (command, options) => {
      const reply = await acquire(command, options);
      if (command.kind !== kind) return reply;
      member.grants.acquire = acquire;
      await action();
      return reply;
    };
  }

  it.each([
    ['POST', 'a?owner=', 'owner: '],
    ['POST', 'a?owner=%ff', 'owner: '],
    ['POST', `a?owner=${'x'.repeat(129)}`, '128'],
    ['POST', 'a?owner=x&ttl=604801', '604800'],
    ['POST', 'a?owner=x&ttl=0', '604800'],
    ['POST', 'a?owner=x&duration=5', 'the valid parameters are ttl'],
    ['POST', 'a?owner=x&lease=1', 'lease'],
    ['POST', 'a?ttl=86401', '86400'],
    ['PUT', 'a/renew?owner=x&lease=1', 'an owner or a lease, not both'],
    ['PUT', 'a/renew?lease=1&ttl=5', '"ttl" is unknown'],
    ['PUT', `a/renew?owner=${'x'.repeat(129)}&ttl=5`, '128'],
    ['DELETE', 'a?owner=x&lease=1', 'an owner or a lease, not both'],
    ['DELETE', 'a?owner=x&ttl=5', '"ttl" is unknown'],
  ])('and its related routes reject %s %s', async (method, path, text) => {
    expect(await send(method, path)).toMatchObject({ status: 400, body: expect.stringContaining(text) });
    expect(leftovers()).toEqual([0, 0]);
  });

  it('returns 409 to another owner and to the holder itself, and leaves the lock unchanged', async () => {
    await send('POST', 'a?owner=first&ttl=604800');
    for (const [query, text] of [
      ['owner=next', 'another client'],
      ['owner=next&wait=1', 'another client'],
      ['owner=next', 'another client'],
      ['owner=first', 'this owner'],
      ['owner=first&wait=60', 'this owner'],
    ] as const)
      expect(await send('POST', `a?${query}`)).toMatchObject({ status: 409, body: expect.stringContaining(text) });
    await expect.poll(leftovers).toEqual([1, 0]);
    expect(holder()).toMatchObject({ owner: 'first', durationMs: 604_800_000 });
  });

  it('waits with a duration of 10 s, so that a crash of its member blocks the lock no longer', async () => {
    const release = await queueBehindHolder();
    expect(waiter()?.durationMs).toBe(10_000);
    expect(JSON.parse((await release()).body)).toEqual({
      name: 'a',
      token: holder()?.token,
      owner: 'next',
      ttl: 3_600,
    });
    await expect.poll(leftovers).toEqual([1, 0]);
    expect(holder()?.durationMs).toBe(3_600_000);
  });

  it('joins the queue again if the lease of its waiter ends', async () => {
    const release = await queueBehindHolder();
    await member.leases.revoke(waiter()?.lease ?? 0n);
    await expect.poll(waiter).toBeDefined();
    expect((await release()).status).toBe(200);
  });

  it('acquires the lock again if it ends before it has the requested ttl', async () => {
    const release = await queueBehindHolder();
    const acquire = member.grants.acquire.bind(member.grants);
    member.grants.acquire = async (...args) => {
      member.grants.acquire = acquire;
      await send('DELETE', 'a?owner=next');
      return acquire(...args);
    };
    expect(JSON.parse((await release()).body)).toMatchObject({ token: holder()?.token });
    expect(holder()?.durationMs).toBe(3_600_000);
  });

  it.each(['the connection closes', 'the member shuts down'])('leaves the queue when %s', async (cause) => {
    await send('POST', 'a?owner=first');
    const waiting = open(WAITING);
    await expect.poll(waiter).toBeDefined();
    if (cause === 'the connection closes') waiting.destroy();
    else await member.server.stop(1_000);
    await expect.poll(leftovers).toEqual([1, 0]);
  });

  it.each(['grantAcquire', 'grantExtend'])('releases the lock if the client leaves after %s', async (kind) => {
    if (kind === 'grantExtend') await send('POST', 'a?owner=first');
    let heldBy: string | undefined;
    after(kind, () => {
      heldBy = holder()?.owner;
      leaving.destroy();
      // The member handles the disconnect before this later request.
      return send('GET', 'a');
    });
    const leaving = open(WAITING);
    if (kind === 'grantExtend') {
      await expect.poll(waiter).toBeDefined();
      await send('DELETE', 'a?owner=first');
    }
    await expect.poll(() => [heldBy, ...leftovers()]).toEqual(['next', 0, 0]);
  });

  it('releases a lock that it could not confirm, and retries that release', async () => {
    const release = await queueBehindHolder();
    after('grantExtend', () => {
      const original = member.grants.release.bind(member.grants);
      member.grants.release = () => {
        member.grants.release = original;
        return Promise.reject(new QuorateError('NO_LEADER'));
      };
      throw new QuorateError('OUTCOME_UNKNOWN');
    });
    expect((await release()).status).toBe(503);
    await expect.poll(leftovers, { timeout: 10_000 }).toEqual([0, 0]);
  });

  it.each(['a?owner=x', 'a'])('does not report %s as held if no leader accepts the request', async (path) => {
    member.grants.acquire = () => Promise.reject(new QuorateError('DEADLINE_EXCEEDED', 'no leader'));
    expect(await send('POST', path)).toMatchObject({ status: 504, body: expect.stringContaining('no leader') });
  });

  it('keeps a lock whose outcome is unknown if its owner has extended it', async () => {
    after('grantAcquire', async () => {
      await send('PUT', 'a/renew?owner=x&ttl=60');
      throw new QuorateError('OUTCOME_UNKNOWN');
    });
    expect([(await send('POST', 'a?owner=x&ttl=60')).status, holder()?.owner]).toEqual([504, 'x']);
  });

  it('releases a try-lock whose outcome is unknown', async () => {
    after('grantAcquire', () => Promise.reject(new QuorateError('OUTCOME_UNKNOWN')));
    expect([(await send('POST', 'a?owner=x')).status, ...leftovers()]).toEqual([504, 0, 0]);
  });
});
