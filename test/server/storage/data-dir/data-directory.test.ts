/** Tests the data directory on a real disk: its permissions, and the atomic replacement of the identity file. */
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { holdsMember, openDataDirectory } from '../../../../server/storage/data-dir/data-directory.ts';
import { readIdentity, writeIdentity, MemoryIdentityFile } from '../../../../server/storage/data-dir/identity.ts';
import { failureOf } from '../member-kit.ts';

let root: string;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-directory-'));
});

afterEach(async () => {
  await rm(root, { recursive: true });
});

async function modeOf(path: string): Promise<string> {
  return ((await stat(path)).mode & 0o777).toString(8);
}

const IDENTITY = {
  clusterId: 0xabcn,
  memberId: 0xffff_ffff_ffff_ffffn,
  phase: 'ready',
  isAlone: false,
  bootstrapDisks: new Map([[1n, 'd1']]),
} as const;

test('openDataDirectory creates the directory and its parents with mode 700', async () => {
  const path = join(root, 'a', 'b', 'data');
  const directory = await openDataDirectory(path);
  expect(directory.path).toBe(path);
  for (const made of [join(root, 'a'), join(root, 'a', 'b'), path]) expect(await modeOf(made)).toBe('700');
  expect(await readdir(path)).toEqual([]);
});

test('openDataDirectory removes group and other permissions from an existing directory', async () => {
  const path = join(root, 'data');
  await mkdir(path);
  for (const mode of [0o755, 0o770, 0o701]) {
    await chmod(path, mode);
    await openDataDirectory(path);
    expect(await modeOf(path)).toBe('700');
  }
  await chmod(path, 0o500);
  await openDataDirectory(path);
  expect(await modeOf(path)).toBe('500');
});

test('openDataDirectory fails with PERMISSIONS and reports the mode if chmod is denied', async () => {
  const path = join(root, 'volume');
  await mkdir(path);
  await chmod(path, 0o755);
  const notOwner = Object.assign(new Error('EPERM: operation not permitted'), { code: 'EPERM' });
  const failure = await failureOf(openDataDirectory(path, () => Promise.reject(notOwner)));
  expect(failure).toMatchObject({ name: 'DataDirectoryError', code: 'PERMISSIONS', cause: notOwner });
  expect(failure.message).toContain(`${path} has mode 755`);
  expect(await modeOf(path)).toBe('755');
});

describe('a data directory of another user', () => {
  const deny = (code: string) => (): Promise<void> => Promise.reject(Object.assign(new Error(code), { code }));
  beforeEach(() => writeFile(join(root, 'identity.json'), '{}'));

  test('opens if it is shared through its group', async () => {
    await chmod(root, 0o2770);
    expect(await openDataDirectory(root, deny('EPERM'))).toMatchObject({ path: root });
  });

  test.each([
    ['777', undefined],
    ['750', deny('EACCES')],
    ['700', deny('EACCES')],
  ])('is refused with mode %s, and the advice keeps its data', async (mode, checkAccess) => {
    await chmod(root, mode);
    const { message } = await failureOf(openDataDirectory(root, deny('EPERM'), checkAccess));
    expect(message).toContain('chown -R');
    expect(message).not.toContain('subdirectory');
  });
});

test('openDataDirectory fails with an IO error on a read-only file system', async () => {
  const readOnly = Object.assign(new Error('EROFS: read-only file system'), { code: 'EROFS' });
  const refuse = (): Promise<void> => Promise.reject(readOnly);
  const failure = await failureOf(openDataDirectory(root, refuse, refuse));
  expect(failure).toMatchObject({ name: 'EngineError', code: 'IO', cause: readOnly });
  expect(failure.message).toContain(`${root} is on a read-only file system: mount it writable`);
});

test('openDataDirectory rejects a file, a path through a file, and a dangling symlink', async () => {
  await writeFile(join(root, 'file'), '');
  await symlink(join(root, 'volume', 'data'), join(root, 'link'));
  for (const path of [join(root, 'file'), join(root, 'file', 'data'), join(root, 'link')]) {
    const failure = await failureOf(openDataDirectory(path));
    expect(failure).toMatchObject({ name: 'DataDirectoryError', code: 'NO_FOLDER' });
    expect(failure.message).toContain(`${path} is not a directory`);
  }
});

describe('identity.json in the data directory', () => {
  test('round-trips and has mode 600', async () => {
    const { identityFile, path } = await openDataDirectory(join(root, 'data'));
    expect(await readIdentity(identityFile)).toBeUndefined();
    await writeIdentity(identityFile, { ...IDENTITY, phase: 'creating' });
    await writeIdentity(identityFile, IDENTITY);
    expect(await readIdentity(identityFile)).toEqual(IDENTITY);
    expect(await modeOf(join(path, 'identity.json'))).toBe('600');
    expect(await readdir(path)).toEqual(['identity.json']);
    expect(JSON.parse(await readFile(join(path, 'identity.json'), 'utf8'))).toEqual({
      formatVersion: 6,
      founders: { 1: 'd1' },
      clusterId: 'abc',
      memberId: 'ffffffffffffffff',
      phase: 'ready',
    });
  });

  test.each(['ready', 'joining'] as const)(
    'stores a pending restore in a format that older releases reject (member phase: %s)',
    async (phase) => {
      const file = new MemoryIdentityFile();
      const pendingRestore = {
        name: 'a',
        peerUrls: [],
        restoreId: 'restore-1',
        others: [],
        waitsFor: 'earlier',
        isImport: false,
      } as const;
      await writeIdentity(file, { ...IDENTITY, phase, pendingRestore });
      expect(JSON.parse((await file.read()) ?? '')).toMatchObject({ formatVersion: 6 });
      expect(await readIdentity(file)).toEqual({ ...IDENTITY, phase, pendingRestore });
    },
  );

  test('stores the guard, a vote and dated disk IDs', async () => {
    const [peer, vote] = [
      { name: 'b', peerUrls: ['http://b:1'] },
      { name: 'a', clusterId: 0xabn },
    ];
    const pendingRestore = { ...peer, restoreId: 'r', others: [], waitsFor: 'majority', isImport: true, vote } as const;
    const guard = { origin: 'restore', members: [peer] } as const;
    const stopped = { ...guard, conflict: { clusterId: 0xcdn, peerUrls: peer.peerUrls } };
    for (const fields of [
      { pendingRestore },
      { guard: stopped },
      { phase: 'founding', bootstrapDisks: new Map([[1n, 'd+small@1']]) },
      { guard },
    ] as const) {
      const file = new MemoryIdentityFile();
      await writeIdentity(file, { ...IDENTITY, ...fields });
      expect(await readIdentity(file)).toEqual({ ...IDENTITY, ...fields });
    }
  });

  test.each(['part', 'tmp'])('is not affected by a .%s file left by a crash', async (suffix) => {
    const { identityFile, path } = await openDataDirectory(join(root, 'data'));
    await writeFile(join(path, `identity.json.${suffix}`), 'half of an iden');
    expect(await readIdentity(identityFile)).toBeUndefined();
    await writeIdentity(identityFile, IDENTITY);
    expect(await readIdentity(identityFile)).toEqual(IDENTITY);
  });

  test('is neither written nor read above 64 KiB', async () => {
    const { identityFile, path } = await openDataDirectory(join(root, 'data'));
    await expect(identityFile.write(' '.repeat(65_537))).rejects.toThrow('the limit is 65536');
    await writeFile(join(path, 'identity.json'), ' '.repeat(65_537));
    expect(await failureOf(readIdentity(identityFile))).toMatchObject({ code: 'IDENTITY_UNREADABLE' });
  });

  const good = { formatVersion: 1, clusterId: 'abc', memberId: '1', engine: 'rocksdb', phase: 'ready' };
  const bad: readonly (readonly [string, string, string])[] = [
    ['nothing at all', '', 'IDENTITY_UNREADABLE'],
    ['invalid JSON', '{', 'IDENTITY_UNREADABLE'],
    ['a number', '7', 'IDENTITY_UNREADABLE'],
    ['null', 'null', 'IDENTITY_UNREADABLE'],
    ['an unknown format version', JSON.stringify({ ...good, formatVersion: 7 }), 'FORMAT_UNKNOWN'],
    ['no format version', JSON.stringify({ ...good, formatVersion: undefined }), 'IDENTITY_UNREADABLE'],
    ['an id that is a number', JSON.stringify({ ...good, clusterId: 5 }), 'IDENTITY_UNREADABLE'],
    ['an id that is not hexadecimal', JSON.stringify({ ...good, memberId: '0x1' }), 'IDENTITY_UNREADABLE'],
    ['an id that is too long', JSON.stringify({ ...good, memberId: '1'.repeat(17) }), 'IDENTITY_UNREADABLE'],
    ['an unknown engine', JSON.stringify({ ...good, engine: 'lmdb' }), 'IDENTITY_UNREADABLE'],
    ['an unknown phase', JSON.stringify({ ...good, phase: 'done' }), 'IDENTITY_UNREADABLE'],
  ];

  test.each(bad)('is rejected if it contains %s', async (_, text, code) => {
    expect(await failureOf(readIdentity(new MemoryIdentityFile(text)))).toMatchObject({ code });
  });

  test('marks the directory as belonging to a member even if the file cannot be parsed', async () => {
    const { path } = await openDataDirectory(join(root, 'data'));
    expect(holdsMember(path)).toBe(false);
    await writeFile(join(path, 'identity.json'), '{');
    expect(holdsMember(path)).toBe(true);
  });

  test('names the engine of an old format, and is not written before the conversion', async () => {
    const file = new MemoryIdentityFile(JSON.stringify(good));
    const old = (await readIdentity(file)) ?? expect.unreachable();
    expect(old.oldEngine).toBe('rocksdb');
    await expect(writeIdentity(file, old)).rejects.toThrow('not converted');
  });

  test('is accepted with only the required fields', async () => {
    expect(await readIdentity(new MemoryIdentityFile(JSON.stringify(good)))).toMatchObject({ memberId: 1n });
  });
});
