/** Tests the choice of engine, which must precede the import because an unsupported binding aborts the process. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { chooseEngine, createEngine, rocksdbRefusal, thisHost } from '../../../server/storage/choose-engine.ts';
import type { EngineHost } from '../../../server/storage/choose-engine.ts';

const PACKAGE = '/app/node_modules/rocksdb';

const withBuild = (...files: string[]): EngineHost => ({
  rocksdbFolder: PACKAGE,
  listFiles: (folder) => (folder === join(PACKAGE, 'build', 'Release') ? files : ['node.napi.glibc.node']),
});
const compiled = withBuild('leveldown.node', 'obj.target');
const uncompiled = withBuild();
const missing: EngineHost = { rocksdbFolder: undefined, listFiles: () => [] };

test('the RocksDB support check accepts only a compiled binding', () => {
  expect(rocksdbRefusal(compiled)).toBeUndefined();
  expect(rocksdbRefusal(uncompiled)).toContain('not compiled');
  expect(rocksdbRefusal(withBuild('obj.target'))).toContain('not compiled');
  expect(rocksdbRefusal(missing)).toContain('not installed');
});

describe('the choice of the storage engine', () => {
  test('in auto mode selects RocksDB if its binding can load, and otherwise LevelDB (classic-level)', () => {
    expect(chooseEngine('auto', undefined, compiled)).toEqual({ engine: 'rocksdb', reason: 'the default' });
    const elsewhere = chooseEngine('auto', undefined, uncompiled);
    expect(elsewhere.engine).toBe('classic-level');
    expect(elsewhere.reason).toContain('not compiled');
  });

  test('in auto mode keeps the engine that created the data directory', () => {
    expect(chooseEngine('auto', 'classic-level', compiled).engine).toBe('classic-level');
    expect(chooseEngine('auto', 'classic-level', uncompiled).engine).toBe('classic-level');
    expect(chooseEngine('auto', 'rocksdb', compiled).engine).toBe('rocksdb');
  });

  test('selects an explicitly requested engine that can load', () => {
    expect(chooseEngine('rocksdb', undefined, compiled).engine).toBe('rocksdb');
    expect(chooseEngine('rocksdb', 'rocksdb', compiled).engine).toBe('rocksdb');
    expect(chooseEngine('classic-level', undefined, compiled).engine).toBe('classic-level');
    expect(chooseEngine('classic-level', 'classic-level', uncompiled).engine).toBe('classic-level');
  });

  test('rejects RocksDB where it cannot load, and suggests a fix', () => {
    expect(() => chooseEngine('rocksdb', undefined, uncompiled)).toThrowError(
      expect.objectContaining({
        code: 'UNSUPPORTED',
        message: expect.stringContaining('--storage-engine classic-level'),
      }),
    );
    expect(() => chooseEngine('auto', 'rocksdb', uncompiled)).toThrowError(
      expect.objectContaining({ code: 'UNSUPPORTED', message: expect.stringContaining('node-gyp rebuild') }),
    );
  });

  test('suggests the commands of the guide if the package is missing or not compiled', () => {
    const guide = readFileSync(new URL('../../../docs/operations/configuration.md', import.meta.url), 'utf8');
    const [, install, compile] = /```sh\n(npm install rocksdb.*)\n(.*)\n```/.exec(guide) ?? [];
    for (const where of [uncompiled, missing])
      expect(() => chooseEngine('auto', 'rocksdb', where)).toThrowError(`\`${install}\` and \`${compile}\``);
  });

  test('rejects an engine other than that of the data directory, and suggests the right flag', () => {
    expect(() => chooseEngine('rocksdb', 'classic-level', compiled)).toThrowError(
      expect.objectContaining({
        code: 'WRONG_ENGINE',
        message: expect.stringContaining('--storage-engine classic-level'),
      }),
    );
    expect(() => chooseEngine('classic-level', 'rocksdb', compiled)).toThrowError(
      expect.objectContaining({ code: 'WRONG_ENGINE', message: expect.stringContaining('--storage-engine rocksdb') }),
    );
    expect(() => chooseEngine('auto', 'memory', compiled)).toThrowError(
      expect.objectContaining({ code: 'UNSUPPORTED' }),
    );
  });
});

test('thisHost reports the RocksDB package', () => {
  const here = thisHost();
  expect(here.rocksdbFolder === undefined || here.listFiles(here.rocksdbFolder).includes('package.json')).toBe(true);
  expect(here.listFiles('/no/such/folder')).toEqual([]);
});

test('createEngine creates the named engine without opening it', () => {
  expect(createEngine('rocksdb', '/nowhere/rocksdb').name).toBe('rocksdb');
  expect(createEngine('classic-level', '/nowhere/classic-level').name).toBe('classic-level');
});
