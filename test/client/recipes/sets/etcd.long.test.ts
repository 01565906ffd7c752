/** Tests work sets in real time, on a real member of etcd. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { connect, put, reportProgress, type WorkItem, workSet } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { FaultProxy } from '../../../harness/fault-proxy.ts';
import { never } from '../../fixture.ts';

const SETTINGS = { prefix: 'tenants/', value: z.enum(['works', 'changed', 'throws', 'hangs']) };
type Item = WorkItem<z.infer<typeof SETTINGS.value>>;
/** More than one transaction of a worker can claim. */
const COUNT = 150;

describe.each(['etcd 3.4', 'etcd'] as const)('a work set on %s', (program) => {
  if (!requirePeer(program)) return;
  const members = useMembers(program, 1);
  let sets = 0;

  async function startSet() {
    const namespace = `test-${(sets += 1)}/`;
    const [endpoint = ''] = members().endpoints;
    const open = async (name: string, address = endpoint) => {
      const client = await connect(address, { name, namespace, timeout: 60_000, logger: silentLogger });
      onTestFinished(() => client.close({ timeout: 0 }));
      return client;
    };
    const admin = await open('admin');
    const set = workSet(admin, 'connectors', SETTINGS);
    const starts: Item[] = [];
    const work = async (item: Item): Promise<void> => {
      starts.push(item);
      if (item.value === 'throws') throw new Error('the tenant is broken');
      if (item.value === 'hangs') await never();
      for (; !item.signal.aborted; await sleep(100)) reportProgress(item);
    };
    const join = async (name: string, address?: string, ttl = 60_000) => {
      const client = await open(name, address);
      void workSet(client, 'connectors', SETTINGS).run(work, {
        ttl,
        progressTimeout: 5_000,
        address: `http://${name}`,
      });
      return client;
    };
    /** Waits for these shares, and returns the items that have started since the last call. */
    const untilShares = async (shares: Record<string, number>, started: number): Promise<Item[]> => {
      const read = async (): Promise<Record<string, number>> => {
        const counts: Record<string, number> = {};
        for (const { owner = 'none' } of await set.list()) counts[owner] = (counts[owner] ?? 0) + 1;
        return counts;
      };
      await expect.poll(read).toEqual(shares);
      await expect.poll(() => starts.length).toBe(started);
      return starts.splice(0);
    };
    const tenants = admin.keyspace(SETTINGS.prefix, { value: SETTINGS.value });
    await Promise.all(Array.from({ length: COUNT }, (_, index) => tenants.put(`t${index}`, 'works')));
    await join('a');
    const items = await untilShares({ a: COUNT }, COUNT);
    return { endpoint, admin, set, tenants, starts, items, join, untilShares };
  }

  it('moves only what a join, a shutdown or an expired lease needs', async () => {
    const { endpoint, join, untilShares } = await startSet();
    const b = await join('b');
    await untilShares({ a: 75, b: 75 }, 75);
    const proxy = await FaultProxy.start(endpoint);
    onTestFinished(() => proxy.stop());
    await join('c', proxy.endpoint, 10_000);
    const isolated = await untilShares({ a: 50, b: 50, c: 50 }, 50);
    await proxy.stop();
    await untilShares({ a: 75, b: 75 }, 50);
    expect(isolated.filter(({ signal }) => !signal.aborted)).toEqual([]);
    await b.close();
    await untilShares({ a: COUNT }, 75);
  });

  it('restarts a changed item with a higher token, and stops a deleted one', async () => {
    const { admin, set, tenants, items, untilShares } = await startSet();
    const itemOf = (key: string): Item => items.find((item) => item.key === key) ?? expect.unreachable();
    await tenants.put('t0', 'works');
    await tenants.put('t1', 'changed');
    await tenants.delete('t2');
    const [changed = expect.unreachable()] = await untilShares({ a: COUNT - 1 }, 1);
    expect(changed).toMatchObject({ key: 't1', value: 'changed' });
    expect(changed.token).toBeGreaterThan(itemOf('t1').token);
    await expect.poll(() => ['t0', 't1', 't2'].map((key) => itemOf(key).signal.aborted)).toEqual([false, true, true]);
    expect(await admin.txn().require(changed).then(put('out', '')).commit()).toMatchObject({ ok: true });
    const stale = { '~ownership': true, assertHeld: () => undefined, guards: itemOf('t1').guards } as const;
    await expect(admin.txn().require(stale).then(put('out', '')).commit()).rejects.toMatchObject({ code: 'FENCED' });
    expect(await set.status('t1')).toMatchObject({ state: 'running', owner: 'a', address: 'http://a' });
    expect(await set.status('t2')).toBeNull();
  });

  it('tries broken items on another worker, and restarts no other item', async () => {
    const { admin, set, tenants, starts, join, untilShares } = await startSet();
    await join('b');
    await untilShares({ a: 75, b: 75 }, 75);
    await tenants.put('throws', 'throws');
    await tenants.put('hangs', 'hangs');
    await admin.kv.put('tenants/invalid', '7');
    const tokensOf = (key: string) => new Set(starts.flatMap((item) => (item.key === key ? item.token : [])));
    await expect.poll(() => Math.min(tokensOf('throws').size, tokensOf('hangs').size)).toBeGreaterThan(1);
    expect(await Promise.all(['throws', 'hangs', 'invalid'].map((key) => set.status(key)))).toMatchObject([
      { state: 'failing', error: 'the tenant is broken' },
      { state: 'failing', error: expect.stringContaining('progressTimeout') },
      { state: 'invalid' },
    ]);
    expect(new Set(starts.map(({ key }) => key))).toEqual(new Set(['throws', 'hangs']));
    await tenants.put('throws', 'works');
    await expect.poll(() => set.status('throws')).toMatchObject({ state: 'running', failures: 0 });
  });
});
