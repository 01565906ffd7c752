import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, del, put } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { errorOf, startWithClients } from '../../fixture.ts';

const value = z.number();
const compact = async (client: Client): Promise<unknown> =>
  client.kv.compact((await client.kv.put('unrelated', '')).revision);

describe('client.mirror (a live local copy of a key prefix)', () => {
  it('applies each revision atomically despite async validation, and lists invalid values apart', async () => {
    const { cluster, client, other } = await startWithClients();
    await other
      .txn()
      .then(put('m/a', '1'), put('m/b', '2'), put(Buffer.from('m/\xff', 'latin1'), '3'))
      .commit();
    const mirror = await client.mirror('m/', { value: value.refine(async () => true) });
    expect([[...mirror], mirror.stale, mirror.invalid.size]).toEqual([
      [
        ['a', 1],
        ['b', 2],
      ],
      false,
      1,
    ]);
    const seen: unknown[] = [];
    mirror.onChange(({ kind, key, previous }) => seen.push([kind, key, previous, [...mirror.keys()]]));
    const { revision } = await other.txn().then(del('m/a'), put('m/b', '"text"'), put('m/c', '3')).commit();
    await cluster.advanceUntil(mirror.waitFor(revision));
    expect(seen).toEqual([
      ['delete', 'a', 1, ['c']],
      ['invalid', 'b', 2, ['c']],
      ['put', 'c', undefined, ['c']],
    ]);
    expect(mirror.invalid.get('b')).toMatchObject({ code: 'INVALID_VALUE' });
  });

  it('keeps its contents while disconnected, and reports only the changed keys after reloading', async () => {
    const { cluster, client, other } = await startWithClients();
    await other.txn().then(put('m/kept', '1'), put('m/gone', '2')).commit();
    const mirror = await client.mirror('m/', { value });
    const changes: string[] = [];
    mirror.onChange(({ kind, key }) => changes.push(`${kind} ${key}`));
    await cluster.advance(100);
    cluster.isolate(client);
    await other.txn().then(del('m/gone'), put('m/new', '3')).commit();
    await compact(other);
    // Keepalive pings detect a silent partition within 13 seconds.
    await cluster.advance(14_000);
    expect([mirror.stale, mirror.size]).toEqual([true, 2]);
    await cluster.recover();
    await cluster.advance(5_000);
    expect([mirror.stale, Object.fromEntries(mirror), changes]).toEqual([
      false,
      { kept: 1, new: 3 },
      ['put new', 'delete gone'],
    ]);
  });

  it('resolves waitFor(revision) for a write outside the prefix, and times out for a future revision', async () => {
    const { cluster, client } = await startWithClients();
    const mirror = await client.mirror('m/', { value });
    const { revision } = await client.kv.put('unrelated', '');
    await cluster.advanceUntil(mirror.waitFor(revision));
    expect(mirror.revision).toBe(revision);
    expect(await errorOf(cluster, mirror.waitFor(revision + 1, { timeout: 3_000 }))).toMatchObject({
      code: 'DEADLINE_EXCEEDED',
    });
    const waiting = mirror.waitFor(revision + 1);
    mirror.close();
    expect(await errorOf(cluster, waiting)).toMatchObject({ code: 'CLOSED' });
    expect(client.stats().watches).toBe(0);
  });

  it('logs an invalid write that removes a key, at most five times a minute', async () => {
    const { cluster, other } = await startWithClients();
    const logged: string[] = [];
    const logger = { ...silentLogger, warn: (message: string) => void logged.push(message) };
    const client = await cluster.connect('logged', { namespace: 'app/', logger });
    await client.kv.put('m/0', '1');
    await client.mirror('m/', { value });
    for (let index = 0; index < 20; index += 1) await other.kv.put(`m/${index}`, '"text"');
    await cluster.advance(60_000);
    expect(logged).toHaveLength(5);
    expect(logged[0]).toContain('omits a key with an invalid value: m/0: ');
    expect(logged[4]).toContain('only mirror.invalid lists');
    await other.kv.put('m/late', 'bad');
    await cluster.advance(100);
    expect(logged.slice(5)).toEqual([expect.stringContaining('m/late')]);
  });

  it('stops updating but stays readable when it exceeds its size limit', async () => {
    const { cluster } = await startWithClients();
    const logged: string[] = [];
    const log = (message: string): void => void logged.push(message);
    const client = await cluster.connect('logged', {
      namespace: 'app/',
      logger: { ...silentLogger, warn: log, error: log },
    });
    const mirror = await client.mirror('m/', { value, maxKeys: 1 });
    mirror.onChange(() => expect.unreachable('listener'));
    await cluster.advanceUntil(mirror.waitFor((await client.kv.put('m/a', '1')).revision));
    const { revision } = await client.kv.put('m/b', '2');
    expect(await errorOf(cluster, mirror.waitFor(revision))).toMatchObject({ code: 'MIRROR_TOO_LARGE' });
    expect([[...mirror.values()], mirror.stale, mirror.signal.aborted]).toEqual([[1], true, true]);
    expect(logged).toEqual([expect.stringContaining('a listener'), expect.stringContaining('maxKeys is 1')]);
    expect(await errorOf(cluster, client.mirror('m/', { value, maxBytes: 5 }))).toMatchObject({
      code: 'MIRROR_TOO_LARGE',
    });
  });
});

describe('client.config (a live, validated value of one key)', () => {
  const open = (client: Client) => client.config('c', value, { default: 0 });

  it('ignores an invalid update, and returns to the default when the key is deleted', async () => {
    const { cluster, client, other } = await startWithClients();
    const config = await open(client);
    const seen: unknown[] = [];
    config.onChange((change) => seen.push([change.value, change.error?.code]));
    for (const text of ['1', 'bad', '2']) await other.kv.put('c', text);
    await other.kv.delete('c');
    await cluster.advance(100);
    expect(seen).toEqual([
      [1, undefined],
      [1, 'INVALID_VALUE'],
      [2, undefined],
      [0, undefined],
    ]);
  });

  it('rejects a listener that is not a function', async () => {
    const config = await open((await startWithClients()).client);
    expect(() => config.onChange(1 as never)).toThrow('a listener must be a function');
  });

  it.each([undefined, '1', 'bad'])('has the modRevision for a compare-and-swap of the value %s', async (text) => {
    const { cluster, client, other } = await startWithClients();
    if (text !== undefined) await other.kv.put('c', text);
    await other.kv.put('unrelated', '');
    const config = await open(client);
    const seen: unknown[] = [];
    config.onChange(() => seen.push(config.modRevision));
    const swap = await client.kv.compareAndSwap('c', { modRevision: config.modRevision }, '2');
    await other.kv.delete('c');
    await cluster.advance(100);
    expect([swap.ok, seen]).toEqual([true, [swap.revision, 0]]);
  });

  it('starts with the last valid value if the current one is invalid, even after a compaction', async () => {
    const { cluster, client, other } = await startWithClients();
    for (const text of ['1', '2', 'bad', '"worse"']) await other.kv.put('c', text);
    expect(await open(client)).toMatchObject({ value: 2, error: { code: 'INVALID_VALUE' } });
    await cluster.advance(100);
    await compact(other);
    expect(await open(other)).toMatchObject({ value: 2, error: { code: 'INVALID_VALUE' } });
  });

  it('falls back to the newest valid value it has seen if the key became invalid during a disconnection', async () => {
    const { cluster, client, other } = await startWithClients();
    const { revision } = await other.kv.put('c', '1');
    await other.kv.put('c', '2');
    const config = await open(client);
    await cluster.advance(100);
    cluster.isolate(client);
    await other.kv.put('lastValidConfig/c', `${String(revision).padStart(16, '0')}1`);
    await other.kv.put('c', 'bad');
    await compact(other);
    await cluster.recover();
    await cluster.advance(5_000);
    expect(config).toMatchObject({ value: 2, error: { code: 'INVALID_VALUE' } });
  });

  it('uses the default, not the old value, if the key is deleted and recreated with an invalid value', async () => {
    const { client, other } = await startWithClients();
    await other.kv.put('c', '1');
    const running = await open(client);
    await other.kv.delete('c');
    await other.kv.put('c', 'bad');
    expect([(await open(other)).value, running.value]).toEqual([0, 0]);
  });

  it.each([
    ['a deletion', true, false],
    ['a deletion and an invalid value', true, true],
    ['a deletion while no reader runs', false, false],
    ['a deletion and an invalid value while no reader runs', false, true],
  ])('deletes its copy of the value after %s', async (_, isRunning, isRecreated) => {
    const { cluster, client, other } = await startWithClients();
    await other.kv.put('c', '1');
    const config = await open(client);
    await cluster.advance(100);
    expect(await other.kv.count('lastValidConfig/c')).toBe(1);
    if (!isRunning) config.close();
    await Promise.all([other.kv.delete('c'), isRecreated && other.kv.put('c', 'bad')]);
    if (!isRunning) await open(other);
    await cluster.advance(100);
    expect(await other.kv.count('lastValidConfig/c')).toBe(0);
  });

  it('keeps the copy of the current key if only its own schema rejects that value', async () => {
    const { cluster, client, other } = await startWithClients();
    await other.kv.put('c', '1');
    await open(client);
    await cluster.advance(100);
    await other.config('c', z.string(), { default: '' });
    await cluster.advance(100);
    expect(await other.kv.count('lastValidConfig/c')).toBe(1);
  });

  it('rejects options without a schema or without a default value', async () => {
    const { client } = await startWithClients();
    await expect(client.config('c', {} as never, { default: 0 })).rejects.toThrow(/Standard Schema/);
    await expect(client.config('c', value, {} as never)).rejects.toThrow(/default/);
  });
});
