/** Tests what RocksDB adds to the engine contract: its worker thread, shared iterators, and its manifest. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { DiskCalls } from '../../../../server/storage/disk-calls.ts';
import { diskStore } from '../../../../server/storage/data-dir/disk-store.ts';
import type { Engine, EngineIterator } from '../../../../server/storage/engine/engine.ts';
import { sharedIterators } from '../../../../server/storage/engine/rocksdb/calls.ts';
import type { RocksdbOptions } from '../../../../server/storage/engine/rocksdb/rocksdb-binding.ts';
import { contentsOf, fileIn, filesIn, killedCopyOf, temporaryFolder } from '../disk-kit.ts';
import { ALL, contents, del, drain, expectCode, key, put } from './engine.contract.ts';

const IMPORT = `import { diskStore } from '${import.meta.resolve('../../../../server/storage/data-dir/disk-store.ts')}';`;

async function open(directory: string, options: RocksdbOptions = {}, isReadOnly = false): Promise<Engine> {
  const { engine } = diskStore(directory, options);
  onTestFinished(() => engine.close());
  await engine.open({ isReadOnly });
  return engine;
}

async function writeTable(engine: Engine, name: string): Promise<void> {
  await engine.write([put(name, '1')]);
  await engine.flush();
}

describe('RocksDB', () => {
  it('is locked until its process is killed, and then holds whole batches in order, up to the flush or later', async () => {
    // Each batch has two values of 10 kB, so RocksDB fills a memtable and flushes it by itself.
    const program = `${IMPORT}
      const { engine } = diskStore(process.argv[1]);
      await engine.open();
      const put = (key, number) => ({ type: 'put', key: Buffer.from(key), value: Buffer.from(String(number).padEnd(10_000)) });
      for (let number = 1; number <= 1_500; number += 1) {
        await engine.write([put('k' + number, number), put('last', number)]);
        if (number === 10) await engine.flush();
      }
      console.log('written');`;
    const directory = temporaryFolder();
    const args = ['--input-type=module', '-e', program, directory];
    const writer = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    onTestFinished(() => void writer.kill('SIGKILL'));
    const exited = once(writer, 'exit');
    await Promise.race([once(writer.stdout, 'data'), exited]);
    await expectCode(open(directory), 'LOCKED');
    writer.kill('SIGKILL');
    await exited;
    const pairs = await drain((await open(directory)).iterate(ALL), 100);
    const numbers = pairs.map(([, value]) => Number(value.toString()));
    const last = numbers.pop() ?? 0;
    expect(last).toBeGreaterThanOrEqual(10);
    expect(numbers.toSorted((a, b) => a - b)).toEqual(Array.from({ length: last }, (_, at) => at + 1));
  });

  it('fails with UNSUPPORTED if its binding cannot load, and releases the lock', async () => {
    const program = `${IMPORT}
      for (const attempt of [1, 2]) await diskStore(process.argv[1]).engine.open().catch(({ code }) => console.log(code));`;
    const args = ['--input-type=module', '-e', program, temporaryFolder()];
    const env = { ...process.env, NODE_OPTIONS: '--no-addons' };
    expect((await promisify(execFile)(process.execPath, args, { env })).stdout).toBe('UNSUPPORTED\nUNSUPPORTED\n');
  });

  it('fails with IO if a parent of its folder is a file', async () => {
    const file = join(temporaryFolder(), 'file');
    writeFileSync(file, '');
    await expectCode(open(file), 'IO');
  });

  it('changes no file while it is read-only', async () => {
    const directory = temporaryFolder();
    await writeTable(await open(directory), 'a');
    const copy = await killedCopyOf(directory);
    const before = contentsOf(copy);
    const engine = await open(copy, {}, true);
    expect(await contents(engine)).toEqual(['a=1']);
    await engine.close();
    expect(contentsOf(copy)).toEqual(before);
  });

  it('reports its pending flushes and reads to the monitor of stalled disks', async () => {
    let now = 0;
    const calls = new DiskCalls({ now: () => (now += 1) });
    const engine = await open(temporaryFolder(), { calls });
    for (const start of [() => engine.get(key('a')), () => engine.flush()]) {
      const call = start();
      // The worker's response needs a turn of the event loop.
      for (let microtask = 0; microtask < 20; microtask += 1) await Promise.resolve();
      expect(calls.longestMs).toBeGreaterThan(0);
      await call;
      expect(calls.longestMs).toBe(0);
    }
  });

  it('shares iterators over one snapshot, which keeps its tables until the port is closed', async () => {
    const directory = temporaryFolder();
    const engine = await open(directory);
    await writeTable(engine, 'a');
    const table = fileIn(directory, /\.sst$/);
    await engine.write([put('b', '2')]);
    const port = engine.share(ALL, 3);
    if (port === undefined) throw new Error('RocksDB can share');
    const [first, second, third] = sharedIterators(port, 3) as [EngineIterator, EngineIterator, EngineIterator];
    const shared = await drain(first, 1);
    await engine.write([del('a'), put('b', 'changed')]);
    await engine.compactRange(ALL);
    expect([shared.join(' '), (await drain(second, 1)).join(' ')]).toEqual(['a,1 b,2', 'a,1 b,2']);
    expect(existsSync(table)).toBe(true);
    port.close();
    await expectCode(third.next(1), 'CLOSED');
    await expect.poll(() => existsSync(table)).toBe(false);
  });

  it('closes while another thread has its iterators open', async () => {
    const engine = await open(temporaryFolder());
    await writeTable(engine, 'a');
    const port = engine.share(ALL, 1);
    if (port === undefined) throw new Error('RocksDB can share');
    const [iterator] = sharedIterators(port, 1) as [EngineIterator];
    await engine.close();
    await expectCode(iterator.next(1), 'CLOSED');
  });
});

describe("RocksDB's manifest above its size limit", () => {
  const options = { manifestBytesMax: 1 };

  it('is replaced after a flush, while writes, reads and checks continue', async () => {
    const directory = temporaryFolder();
    const engine = await open(directory, options);
    const first = fileIn(directory, /MANIFEST/);
    const names = Array.from('abcdefgh');
    for (const name of names) {
      await engine.write([put(name, '1')]);
      const [damage] = await Promise.all([
        engine.files?.findDamage(),
        engine.flush(),
        engine.write([put('z', name)]),
        engine.checkFiles(async () => undefined),
        engine.allocatedBytes(),
      ]);
      expect([damage, await engine.get(key('z'))]).toEqual([undefined, key(name)]);
    }
    expect([existsSync(first), await engine.files?.findDamage()]).toEqual([false, undefined]);
    expect(filesIn(directory, /\/LOG/).length).toBeLessThan(names.length);
    await engine.flush();
    expect(await contents(await open(await killedCopyOf(directory)))).toEqual([
      ...names.map((name) => `${name}=1`),
      'z=h',
    ]);
  });

  it('stays while an iterator is open', async () => {
    const directory = temporaryFolder();
    const engine = await open(directory, options);
    await writeTable(engine, 'a');
    const manifest = fileIn(directory, /MANIFEST/);
    const iterator = engine.iterate(ALL);
    await writeTable(engine, 'b');
    expect([(await drain(iterator, 1)).join(), existsSync(manifest)]).toEqual(['a,1', true]);
    await engine.flush();
    expect(existsSync(manifest)).toBe(false);
  });

  it('stays if a table is missing, because the open engine can still read that table', async () => {
    const directory = temporaryFolder();
    const engine = await open(directory, options);
    await writeTable(engine, 'a');
    const manifest = fileIn(directory, /MANIFEST/);
    const { size } = statSync(manifest);
    rmSync(fileIn(directory, /\.sst$/));
    await writeTable(engine, 'b');
    expect(statSync(manifest).size).toBeGreaterThan(size);
    expect(await contents(engine)).toEqual(['a=1', 'b=1']);
  });
});
