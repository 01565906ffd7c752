/** Tests the choice of engine, which must precede the import because an unsupported binding aborts the process. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { chooseEngine, createEngine, rocksdbRefusal, thisHost } from '../../../server/storage/choose-engine.js';
import type { EngineHost } from '../../../server/storage/choose-engine.js';

const PACKAGE = '/app/node_modules/rocksdb';

interface HostOptions extends Partial<EngineHost> {
  readonly files?: Readonly<Record<string, readonly string[]>>;
}

const PREBUILT = { [join(PACKAGE, 'prebuilds', 'linux-x64')]: ['node.napi.glibc.node', 'node.napi.musl.node'] };
const SELF_BUILT = { [join(PACKAGE, 'build', 'Release')]: ['leveldown.node', 'obj.target'] };

function host({ files = PREBUILT, ...options }: HostOptions = {}): EngineHost {
  return {
    platform: 'linux',
    arch: 'x64',
    nodeVersion: '20.20.2',
    isMusl: false,
    rocksdbFolder: PACKAGE,
    listFiles: (folder) => files[folder] ?? [],
    ...options,
  };
}

describe('the RocksDB support check', () => {
  test.each(['20.15.0', '20.15.1', '20.18.3', '20.20.2'])(
    'accepts the prebuilt binding on Node.js 20.x from 20.15 on: %s',
    (nodeVersion) => {
      expect(rocksdbRefusal(host({ nodeVersion }))).toBeUndefined();
    },
  );

  test.each(['20.12.2', '20.14.0', '21.7.3', '22.23.3', '23.11.1', '24.21.0', '26.10.0', '19.9.0', '120.15.0', 'x'])(
    'rejects the prebuilt binding on Node.js before 20.15 or after 20.x: %s',
    (nodeVersion) => {
      expect(rocksdbRefusal(host({ nodeVersion }))).toContain(nodeVersion);
    },
  );

  test.each(['20.20.2', '22.23.3', '24.21.0', '26.10.0'])(
    'accepts a locally built binding on Node.js %s',
    (nodeVersion) => {
      expect(rocksdbRefusal(host({ nodeVersion, files: SELF_BUILT }))).toBeUndefined();
      expect(rocksdbRefusal(host({ nodeVersion, arch: 'arm64', isMusl: true, files: SELF_BUILT }))).toBeUndefined();
    },
  );

  test('ignores a build directory without a binding', () => {
    const files = { ...PREBUILT, [join(PACKAGE, 'build', 'Release')]: ['obj.target'] };
    expect(rocksdbRefusal(host({ nodeVersion: '22.0.0', files }))).toContain('22.0.0');
  });

  test('rejects the prebuilt binding on arm64, macOS and musl', () => {
    expect(rocksdbRefusal(host({ arch: 'arm64' }))).toContain('linux-arm64');
    expect(rocksdbRefusal(host({ platform: 'darwin' }))).toContain('darwin-x64');
    expect(rocksdbRefusal(host({ isMusl: true }))).toContain('musl');
  });

  test('reports a missing package or binding', () => {
    expect(rocksdbRefusal(host({ rocksdbFolder: undefined }))).toContain('not installed');
    expect(rocksdbRefusal(host({ files: {} }))).toContain('no binding');
  });
});

describe('the choice of the storage engine', () => {
  const node22 = host({ nodeVersion: '22.23.3' });

  test('in auto mode selects RocksDB if its binding can load, and otherwise LevelDB (classic-level)', () => {
    expect(chooseEngine('auto', undefined, host())).toEqual({ engine: 'rocksdb', reason: 'the default' });
    const elsewhere = chooseEngine('auto', undefined, node22);
    expect(elsewhere.engine).toBe('classic-level');
    expect(elsewhere.reason).toContain('22.23.3');
  });

  test('in auto mode keeps the engine that created the data directory', () => {
    expect(chooseEngine('auto', 'classic-level', host()).engine).toBe('classic-level');
    expect(chooseEngine('auto', 'classic-level', node22).engine).toBe('classic-level');
    expect(chooseEngine('auto', 'rocksdb', host()).engine).toBe('rocksdb');
  });

  test('selects an explicitly requested engine that can load', () => {
    expect(chooseEngine('rocksdb', undefined, host()).engine).toBe('rocksdb');
    expect(chooseEngine('rocksdb', 'rocksdb', host()).engine).toBe('rocksdb');
    expect(chooseEngine('classic-level', undefined, host()).engine).toBe('classic-level');
    expect(chooseEngine('classic-level', 'classic-level', node22).engine).toBe('classic-level');
  });

  test('rejects RocksDB where it cannot load, and suggests a fix', () => {
    expect(() => chooseEngine('rocksdb', undefined, node22)).toThrowError(
      expect.objectContaining({
        code: 'UNSUPPORTED',
        message: expect.stringContaining('--storage-engine classic-level'),
      }),
    );
    expect(() => chooseEngine('auto', 'rocksdb', node22)).toThrowError(
      expect.objectContaining({ code: 'UNSUPPORTED', message: expect.stringContaining('node-gyp rebuild') }),
    );
  });

  test('suggests the install command for RocksDB data if the package is missing', () => {
    expect(() => chooseEngine('auto', 'rocksdb', host({ rocksdbFolder: undefined }))).toThrowError(
      expect.objectContaining({ code: 'UNSUPPORTED', message: expect.stringContaining('npm install rocksdb@5.2.1') }),
    );
  });

  test('suggests the commands of the guide where the prebuilt binding cannot load', () => {
    const guide = readFileSync(new URL('../../../docs/operations/configuration.md', import.meta.url), 'utf8');
    const [, install, compile] = /```sh\n(npm install rocksdb.*)\n(.*)\n```/.exec(guide) ?? [];
    for (const where of [node22, host({ nodeVersion: '24.23.0', rocksdbFolder: undefined })])
      expect(() => chooseEngine('auto', 'rocksdb', where)).toThrowError(`\`${install}\` and \`${compile}\``);
  });

  test('rejects an engine other than that of the data directory, and suggests the right flag', () => {
    expect(() => chooseEngine('rocksdb', 'classic-level', host())).toThrowError(
      expect.objectContaining({
        code: 'WRONG_ENGINE',
        message: expect.stringContaining('--storage-engine classic-level'),
      }),
    );
    expect(() => chooseEngine('classic-level', 'rocksdb', host())).toThrowError(
      expect.objectContaining({ code: 'WRONG_ENGINE', message: expect.stringContaining('--storage-engine rocksdb') }),
    );
    expect(() => chooseEngine('auto', 'memory', host())).toThrowError(expect.objectContaining({ code: 'UNSUPPORTED' }));
  });
});

test('thisHost reports the current Node.js version, platform and RocksDB package', () => {
  const here = thisHost();
  expect(here.nodeVersion).toBe(process.versions.node);
  expect(here.platform).toBe(process.platform);
  expect(here.rocksdbFolder === undefined || here.listFiles(here.rocksdbFolder).includes('package.json')).toBe(true);
  expect(here.listFiles('/no/such/folder')).toEqual([]);
});

test('createEngine creates the named engine without opening it', () => {
  expect(createEngine('rocksdb', '/nowhere/rocksdb').name).toBe('rocksdb');
  expect(createEngine('classic-level', '/nowhere/classic-level').name).toBe('classic-level');
});
