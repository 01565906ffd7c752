/** Tests the `quorate restore` command, and the guarantees that a restored cluster gives to existing clients. */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { connect, type PutResult, releaseLock } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { backUp, runRestore } from '../../integration/restoring.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

let folder = '';
let running: RunningServer[] = [];
let first: PutResult;
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-restore-'));
});
afterEach(async () => {
  await Promise.all(running.map((server) => server.stop()));
  running = [];
});
afterAll(() => rm(folder, { recursive: true, force: true }));

const backupFile = (): string => join(folder, 'backup.db');

async function start(dataDir: string): Promise<RunningServer> {
  const config = createConfig({
    'data-dir': join(folder, dataDir),
    'heartbeat-interval': 50,
    'election-timeout': 500,
    ...ANY_PORTS,
  });
  const server = await startServer(config);
  running.push(server);
  return server;
}

const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString();

describe('a cluster restored from a backup', () => {
  it('has the saved data, and issues higher revisions and fencing tokens than the old cluster', async () => {
    const former = await start('former');
    const client = await connect(former);
    first = await client.kv.put('k', 'one');
    const kept = await client.kv.put('k', 'two');
    const held = await client.mutex('held').acquire();
    await writeFile(backupFile(), await backUp(former));
    const last = await client.kv.put('later', 'x');
    const later = await client.mutex('other').acquire();
    await client.close();
    await former.stop();

    const result = await runRestore(backupFile(), '--data-dir', join(folder, 'restored'));
    expect(result).toMatchObject({ reason: 'stopped', error: '' });
    expect(result.out).toContain(`restored revision ${kept.revision}`);
    expect(result.out).toContain('1 locks');
    expect(result.out).toMatch(/earlier lock holders can keep working .* has leases of up to 10 s\n/);

    const next = await connect(await start('restored'));
    const found = await next.kv.get('k');
    expect([text(found?.value), found?.modRevision]).toEqual(['two', kept.revision]);
    expect(await next.kv.get('later')).toBeNull();
    expect((await next.kv.put('new', 'x')).revision).toBeGreaterThan(last.revision + 1_000_000_000);
    await expect(next.kv.get('k', { consistency: { revision: kept.revision } })).rejects.toMatchObject({
      code: 'COMPACTED',
    });
    expect((await next.mutex('other').acquire()).token).toBeGreaterThan(later.token + 1_000_000_000);
    // The lock stays held, because its holder may not know about the restore yet.
    await expect(next.mutex('held').acquire({ timeout: 300 })).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    expect(held.token).toBeLessThan(later.token);
    await next.close();
  });

  it('keeps its revision history with --bump-revision=0', async () => {
    const dataDir = join(folder, 'moved');
    const result = await runRestore(backupFile(), `--data-dir=${dataDir}`, '--bump-revision=0');
    expect(result).toMatchObject({ reason: 'stopped', error: '' });
    const client = await connect(await start('moved'));
    expect(text((await client.kv.get('k', { consistency: { revision: first.revision } }))?.value)).toBe('one');
    expect((await client.kv.put('new', 'x')).revision).toBe(first.revision + 2);
    await client.close();
  });

  it('keeps an expiring lock until its owner releases it', async () => {
    const former = await start('expiring');
    const client = await connect(former);
    const { token } = await client.mutex('order').acquire({ duration: 3_600_000, owner: 'checkout' });
    const file = join(folder, 'expiring.db');
    await writeFile(file, await backUp(former));
    await client.close();
    await former.stop();
    const { out } = await runRestore(file, '--data-dir', join(folder, 'expiring-restored'));
    expect(out).toContain('Holders of expiring locks can work for their duration, which is up to 3600 s in the backup');

    const next = await connect(await start('expiring-restored'));
    expect(await next.mutex('order').tryAcquire()).toBeNull();
    expect(await releaseLock(next, 'order', { owner: 'checkout' })).toBe(true);
    expect((await next.mutex('order').acquire()).token).toBeGreaterThan(token + 1_000_000_000);
    await next.close();
  });

  it('continues counters and sequential keys from their saved values, and expires keys with a TTL', {
    tags: 'expensive',
    timeout: 60_000,
  }, async () => {
    const former = await start('primitives');
    const client = await connect(former);
    await client.kv.add('sum', 5);
    const appended = await client.kv.append('log/', 'first');
    await client.once('task', () => 'first result');
    await client.kv.put('brief', 'x', { ttl: 10_000 });
    const file = join(folder, 'primitives.db');
    await writeFile(file, await backUp(former));
    await client.close();
    await former.stop();
    const result = await runRestore(file, '--data-dir', join(folder, 'primitives-restored'));
    expect(result).toMatchObject({ reason: 'stopped', error: '' });

    const next = await connect(await start('primitives-restored'));
    expect((await next.kv.get('brief'))?.lease).toBeDefined();
    expect((await next.kv.add('sum', 1)).value).toBe(6);
    const later = await next.kv.append('log/', 'second');
    const { entries } = await next.kv.list({ prefix: 'log/' });
    expect(entries.map(({ key }) => key.toString())).toEqual([appended.key, later.key].map(String));
    expect(await next.once('task', () => 'second result')).toBe('first result');
    await expect.poll(() => next.kv.get('brief')).toBeNull();
    await next.close();
  });

  it('cannot be created in a data directory that already has data', async () => {
    const result = await runRestore(backupFile(), '--data-dir', join(folder, 'former'));
    expect(result.reason).toBe('badDataDir');
    expect(result.error).toContain('use an empty directory');
  });
});

describe('quorate restore', () => {
  const target = (): string => join(folder, 'untouched');
  const cases: readonly (readonly [string, (file: Buffer) => Buffer, string])[] = [
    ['is corrupt', (file) => flipped(file, 20_000), 'it is damaged: its SHA-256 is'],
    ['is truncated', (file) => file.subarray(0, 12_288), 'it has no checksum at its end'],
    ['is empty', () => Buffer.alloc(0), 'it has no checksum at its end'],
    ['has an unknown format', () => signed(Buffer.alloc(8_192, 'x')), 'it is not a backup of etcd or Quorate'],
  ];

  it.each(cases)('creates no data directory if the backup %s', async (_, change, message) => {
    const file = join(folder, 'bad.db');
    await writeFile(file, change(await readFile(backupFile())));
    const { reason, error } = await runRestore(file, '--data-dir', target());
    expect(reason).toBe('badBackup');
    expect(error).toContain(`"${file}" cannot be restored: ${message}`);
    expect(existsSync(target())).toBe(false);
  });

  it('reports a missing backup file and invalid options', async () => {
    expect((await runRestore(join(folder, 'none.db'), '--data-dir', target())).error).toContain('no such file');
    expect((await runRestore('--data-dir', target())).error).toContain('the backup file is missing');
    const { reason, error } = await runRestore(backupFile(), '--bump-revision=-1', '--data-dir', target());
    expect([reason, error]).toEqual(['badConfig', expect.stringContaining('--bump-revision: "-1": must be')]);
    expect((await runRestore(backupFile(), '--data-dri', target())).error).toContain('data-dir');
    const switched = await runRestore(backupFile(), '--skip-hash-check=no', '--data-dir', target());
    expect([switched.reason, switched.error]).toEqual(['badConfig', expect.stringContaining('"no": must be true or')]);
    expect(existsSync(target())).toBe(false);
  });

  it('leaves no startable data directory if it fails halfway, and succeeds with a valid backup', async () => {
    const file = join(folder, 'half.db');
    // Corrupt a lock record, which is restored after all keys, and recompute the file's checksum.
    const database = (await readFile(backupFile())).subarray(0, -32);
    const at = database.lastIndexOf('held');
    expect(at).toBeGreaterThan(0);
    await writeFile(file, signed(flipped(database, at)));
    const dataDir = join(folder, 'half');
    const result = await runRestore(file, '--data-dir', dataDir);
    expect([result.reason, result.error]).toEqual(['badBackup', expect.stringContaining('bucket quorate, entry 0a')]);
    await expect(start('half')).rejects.toMatchObject({
      reason: 'badDataDir',
      message: expect.stringContaining('restore'),
    });
    expect((await runRestore(backupFile(), '--data-dir', dataDir)).reason).toBe('stopped');
    const client = await connect(await start('half'));
    expect(text((await client.kv.get('k'))?.value)).toBe('two');
    await client.close();
  });
});

function flipped(file: Buffer, at: number): Buffer {
  const changed = Buffer.from(file);
  changed[at] = (changed[at] ?? 0) ^ 1;
  return changed;
}

function signed(database: Buffer): Buffer {
  return Buffer.concat([database, createHash('sha256').update(database).digest()]);
}
