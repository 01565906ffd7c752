import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { put, whenHeld, type WorkItem, workSet } from '../../../../client/index.ts';
import { assertClaim } from '../../../../client/integrations/fence/claim.ts';
import { aborted, errorOf, never, startWithClients } from '../../fixture.ts';
import { changeAlarm, countCommands } from '../../fixture-internals.ts';
import { startFleet } from './fleet.ts';

const SETTINGS = { prefix: 'tenants/', value: z.number() };

/** One worker, whose callback is `body`. */
async function startWorker(body = (item: WorkItem<number>): unknown => aborted(item.signal), options = {}) {
  const opened = await startWithClients();
  const items: WorkItem<number>[] = [];
  const set = workSet(opened.other, 'connectors', { ...SETTINGS, ...options });
  void set.run((item) => (items.push(item), body(item)), { address: 'http://10.0.0.1' });
  await opened.cluster.advance(100);
  const change = async (write: Promise<unknown>, ms = 100): Promise<void> => {
    await write;
    await opened.cluster.advance(ms);
  };
  const running = () => items.filter(({ signal }) => !signal.aborted).map(({ key, value }) => `${key}=${value}`);
  const reader = workSet(opened.client, 'connectors', { ...SETTINGS, ...options });
  return { ...opened, kv: opened.client.kv, items, reader, change, running };
}

describe('an item of a work set', () => {
  it('starts and stops with its key, and has a higher token after a delete', async () => {
    const { client, kv, items, reader, change, running } = await startWorker();
    expect(await reader.status('acme')).toBeNull();
    await change(kv.put('tenants/acme', '1'));
    expect(items).toMatchObject([{ key: 'acme', value: 1, name: 'app/work-sets/connectors/acme' }]);
    const status = { key: 'acme', state: 'running', owner: 'other', address: 'http://10.0.0.1', failures: 0 };
    expect([await reader.status('acme'), await reader.list()]).toEqual([status, [status]]);
    const [first] = items as [WorkItem<number>];
    await whenHeld(first);
    await client.txn().require(first).then(put('out', '')).commit();
    await change(kv.delete('tenants/acme'));
    expect([running(), await reader.status('acme')]).toEqual([[], null]);
    expect(await kv.count({ prefix: 'work-sets/connectors/owners/' })).toBe(0);
    await change(kv.put('tenants/acme', '1'));
    expect(items[1]?.token).toBeGreaterThan(first.token);
    const stale = { '~ownership': true, assertHeld: () => undefined, guards: first.guards } as const;
    await expect(client.txn().require(stale).then(put('out', '')).commit()).rejects.toMatchObject({ code: 'FENCED' });
  });

  it('restarts for changed bytes after its callback has returned, and not for equal bytes', async () => {
    const worker = await startWorker(({ signal }) => aborted(signal).then(() => worker.sleep(2_000)));
    const { cluster, kv, items, change, running } = worker;
    await change(kv.put('tenants/acme', '1'));
    await change(kv.put('tenants/acme', '1'));
    expect(running()).toEqual(['acme=1']);
    await change(kv.put('tenants/acme', '2'));
    await change(kv.put('tenants/acme', '3'), 1_700);
    expect([items.length, running()]).toEqual([1, []]);
    await cluster.advance(400);
    expect([items.length, running()]).toEqual([2, ['acme=3']]);
  });

  it('restarts after the stopTimeout if its callback ignores the change', async () => {
    const { kv, change, running } = await startWorker(never, { stopTimeout: 3_000 });
    await change(kv.put('tenants/acme', '1'));
    await change(kv.put('tenants/acme', '2'), 3_100);
    expect(running()).toEqual(['acme=2']);
  });

  it('stays owned when its callback returns, until its value changes', async () => {
    const { cluster, kv, items, reader, change } = await startWorker(() => undefined);
    await change(kv.put('tenants/acme', '1'));
    expect([await countCommands(cluster, 60_000), items.length]).toEqual([0, 1]);
    expect(await reader.status('acme')).toMatchObject({ state: 'running', owner: 'other' });
    await change(kv.put('tenants/acme', '2'));
    expect(items).toHaveLength(2);
  });

  it('has its signals aborted after an error, and keeps its token for the next run', async () => {
    let runs = 0;
    const { kv, items, change } = await startWorker(({ signal }) =>
      ++runs === 1 ? Promise.reject(new Error('no')) : aborted(signal),
    );
    await change(kv.put('tenants/acme', '1'), 900);
    expect(items.map(({ signal }) => signal.aborted)).toEqual([true]);
    await change(Promise.resolve(), 700);
    expect(items.map(({ signal, token }) => [signal.aborted, token === items[0]?.token])).toEqual([
      [true, true],
      [false, true],
    ]);
  });

  it('starts at once, and without its failures, when a failing value is replaced', async () => {
    const body = ({ value, signal }: WorkItem<number>) =>
      value === 1 ? Promise.reject(new Error('no')) : aborted(signal);
    const { kv, reader, change, running } = await startWorker(body);
    await change(kv.put('tenants/acme', '1'), 100_000);
    expect(await reader.status('acme')).toMatchObject({ state: 'failing', owner: 'other', error: 'no' });
    await change(kv.put('tenants/acme', '2'));
    expect(running()).toEqual(['acme=2']);
    expect(await reader.status('acme')).toMatchObject({ state: 'running', failures: 0 });
    await change(kv.put('tenants/acme', '1'));
    await change(kv.delete('tenants/acme'));
    expect(await kv.count({ prefix: 'work-sets/connectors/failures/' })).toBe(0);
  });

  it('can have any key, and gets a distinct and valid fence name', async () => {
    const { kv, items, reader, change } = await startWorker();
    const long = 'é'.repeat(780_000);
    const keys = ['', 'a/b', 'a%2Fb', 'a/b/', '\0', '\ufeffbom', '%#', '😀'.repeat(40), `${long}1`, `${long}2`];
    for (const key of keys) await change(kv.put(`tenants/${key}`, '1'));
    for (const byte of [0xfe, 0xff])
      await change(kv.put(Buffer.concat([Buffer.from('tenants/'), Buffer.of(byte)]), '1'));
    expect(items.map(({ key }) => keys.indexOf(key))).toEqual(keys.map((_, index) => index));
    expect(new Set(items.map(({ name }) => name)).size).toBe(keys.length);
    for (const item of items) {
      assertClaim({ name: item.name, grant: item });
      expect((await reader.status(item.key))?.state).toBe('running');
    }
    const invalid = (await reader.list()).filter(({ state }) => state === 'invalid');
    expect(invalid.map(({ error }) => error)).toEqual(Array(2).fill(expect.stringContaining('not valid UTF-8')));
  });

  it('has a valid fence name in a long namespace', async () => {
    const { cluster } = await startWithClients();
    const client = await cluster.connect('long', { namespace: `${'n'.repeat(300)}/` });
    const names: string[] = [];
    void workSet(client, 'connectors', SETTINGS).run(({ name }) => names.push(name));
    for (const key of ['a', 'b']) await client.kv.put(`tenants/${key}`, '1');
    await cluster.advance(100);
    expect([...new Set(names)].map(({ length }) => length)).toEqual([255, 255]);
  });
});

describe('an invalid value', () => {
  it('starts no callback, is the error of its status, and causes no further writes', async () => {
    const { cluster, admin, set, startsIn } = await startFleet(6);
    expect(await startsIn(1_000, () => admin.kv.put('tenants/bad', '"one"'))).toEqual([]);
    const error = expect.stringContaining('expected number');
    expect(await set.status('bad')).toMatchObject({ state: 'invalid', owner: undefined, error });
    expect(await countCommands(cluster, 120_000)).toBe(0);
    expect(await startsIn(1_000, () => admin.kv.put('tenants/bad', '1'))).toMatchObject([{ key: 'bad' }]);
    expect(await set.status('bad')).toMatchObject({ state: 'running' });
  });

  it('runs on a worker whose schema accepts it', async () => {
    const { cluster, admin } = await startFleet(6);
    await admin.kv.put('tenants/new', '"one"');
    const keys: string[] = [];
    const client = await cluster.connect('newer', { namespace: 'app/' });
    void workSet(client, 'connectors', { ...SETTINGS, value: z.unknown() }).run(({ key }) => keys.push(key));
    await cluster.advance(60_000);
    expect(keys.filter((key) => key === 'new')).toEqual(['new']);
  });
});

describe('a new key starts within a second', () => {
  it('while the items of a missing worker wait for rebalanceDelay', async () => {
    const { workers, add, startsIn } = await startFleet(30, { rebalanceDelay: 60_000 });
    await startsIn(70_000);
    expect(await startsIn(5_000, workers.a.stop)).toEqual([]);
    expect((await startsIn(1_000, () => add(4))).map(({ key }) => key).sort()).toEqual(['t31', 't32', 't33', 't34']);
  });

  it('or within three seconds, if its worker has just died', async () => {
    const { workers, add, startsIn, shares } = await startFleet(30);
    workers.a.kill();
    expect(await startsIn(3_100, () => add(6))).toHaveLength(6);
    await startsIn(10_000);
    expect(shares()).toEqual([18, 18]);
  });
});

describe('a work set', () => {
  it('keeps its items running beyond its limits, reports that, and starts the others when they fit', async () => {
    const { cluster, kv, reader, change, running } = await startWorker(undefined, { maxKeys: 2 });
    for (const key of ['b', 'c', 'a']) await change(kv.put(`tenants/${key}`, '1'));
    await change(kv.put('tenants/b', '2'), 40_000);
    expect(running()).toEqual(['c=1', 'b=2']);
    expect(cluster.timeline.join()).toContain('starts no further items: "tenants/" has at least 3 keys');
    await expect(reader.list()).rejects.toMatchObject({ code: 'MIRROR_TOO_LARGE' });
    const record = async () => (await kv.list({ prefix: 'work-sets/connectors/workers/' })).entries[0]?.text();
    expect(await record()).toContain('maxKeys is 2');
    await change(kv.delete('tenants/c'), 31_000);
    expect(running()).toEqual(['b=2', 'a=1']);
    expect(await record()).not.toContain('maxKeys');
  });

  it('retries and stops items on a full store, and moves those of a dead worker', async () => {
    const { cluster, admin, workers, world, working, startsIn } = await startFleet(9);
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    world.faultOf = (key) => key === 't1' && 'hang';
    await startsIn(60_000, workers.a.kill);
    world.faultOf = () => false;
    await startsIn(60_000, () => admin.kv.delete('tenants/t2'));
    expect([working.size, working.has('t1')]).toEqual([8, true]);
  });

  it('retries and stops items while the cluster refuses every write', async () => {
    const { cluster, world, working, startsIn } = await startFleet(9);
    await changeAlarm(cluster, 'ACTIVATE', 'CORRUPT');
    world.faultOf = (key) => key === 't1' && 'throw';
    expect((await startsIn(120_000)).length).toBeGreaterThan(6);
    world.faultOf = () => false;
    await startsIn(30_000);
    expect(working.size).toBe(9);
  });

  it('returns its items to their workers after an outage', async () => {
    const { cluster, world, keysOf, startsIn } = await startFleet(30);
    const layout = () => ['a', 'b', 'c'].map((worker) => keysOf(worker).sort());
    const before = layout();
    const heal = cluster.partition(cluster.members);
    await startsIn(60_000);
    expect([(await startsIn(30_000, heal)).length, layout(), world.overlaps]).toEqual([30, before, 0]);
  });

  it('rejects invalid arguments', async () => {
    const { cluster, client } = await startWorker();
    for (const prefix of ['', 'work-', 'work-sets/connectors/', 'work-sets/connectors/x/'])
      expect(() => workSet(client, 'connectors', { ...SETTINGS, prefix })).toThrow('must not overlap');
    expect(() => workSet(client, 'a/b', SETTINGS)).toThrow('without "/"');
    expect(() => workSet(client, 'a', { prefix: 'a/' } as never)).toThrow('Standard Schema');
    expect(() => workSet(client, 'a', { ...SETTINGS, count: 1 } as never)).toThrow('count');
    expect(() => workSet({ state: 'connected' }, 'a', SETTINGS)).toThrow('workSet takes a client');
    const other = workSet(client, 'connectors', { ...SETTINGS, prefix: 'users/' });
    await expect(other.run(never, { address: 'x'.repeat(1_025) })).rejects.toThrow('1025 bytes, and the limit is 1024');
    expect(await errorOf(cluster, other.run(never))).toMatchObject({
      message: expect.stringContaining('prefix is "users/", but the running workers of "connectors" use "tenants/"'),
    });
  });
});
