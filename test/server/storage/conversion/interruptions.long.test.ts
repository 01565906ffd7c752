/** Uses strace to interrupt a conversion at each of its file operations, and to check the order of its syncs. */
import { execFile } from 'node:child_process';
import { cp, readFile, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { beforeEach, describe, expect, test } from 'vitest';
import { buildRelease, needsHistory, PREVIOUS_RELEASE } from '../../../compatibility/released/old-release.ts';
import { type MemberSpec, requirePeer } from '../../../harness/etcd.ts';
import { MemberClient } from '../../../harness/cluster-client.ts';
import { kill, serve } from './member-process.ts';
import { contentOf, convert, filesOf } from './old-directory.ts';
import { unpackSample } from './samples.ts';

const PROGRAM = join(import.meta.dirname, 'convert-program.ts');
const CHANGING_CALLS = '/^(openat|mkdir|rename|unlink|rmdir|write|pwrite|ftruncate|fallocate|fsync|fdatasync)';
const timeout = 1_800_000;

/** A successful system call that has changed or synced a file in the data directory. */
interface Call {
  readonly name: string;
  readonly path: string;
  /** The new path of a renamed file. */
  readonly target: string | undefined;
  /** The number of this call among those with the same name, path and thread, from 1. */
  readonly occurrence: number;
  readonly line: string;
}

describe.runIf(requirePeer('strace') && needsHistory())('a conversion', { timeout }, () => {
  let spec: MemberSpec;
  let directory: string;
  let calls: readonly Call[];
  let oldFiles: Readonly<Record<string, string>>;
  let expected: Awaited<ReturnType<typeof contentOf>>;

  /** Converts a fresh copy of the sample under strace. */
  async function trace(...options: readonly string[]) {
    await rm(directory, { recursive: true, force: true });
    await cp(`${directory}.original`, directory, { recursive: true });
    const tracing = ['--follow-forks', '--decode-fds=path', `--output=${directory}.trace`, ...options];
    // strace counts the calls of each thread separately, so the pool has only one.
    const env = { ...process.env, UV_THREADPOOL_SIZE: '1', NODE_COMPILE_CACHE: `${directory}.cache` };
    const { stdout } = await promisify(execFile)('strace', [...tracing, process.execPath, PROGRAM, directory], {
      env,
    }).catch((error: { signal?: string; stdout: string }) =>
      error.signal === 'SIGKILL' ? error : Promise.reject(error),
    );
    return { stdout, log: await readFile(`${directory}.trace`, 'utf8') };
  }

  const interrupt = ({ name, path, occurrence }: Call, fault: string, ...options: readonly string[]) =>
    trace(`--trace=${name}`, `--trace-path=${path}`, `--inject=${name}:${fault}:when=${occurrence}`, ...options);

  /** Each call that strace can select. Two threads can make the same one, and then only the first is interrupted. */
  const distinctCalls = (): readonly Call[] => [
    ...new Map(calls.map((call) => [`${call.name} ${call.path} ${call.occurrence}`, call])).values(),
  ];

  beforeEach(async () => {
    spec = await unpackSample();
    directory = spec.dataDir;
    oldFiles = await filesOf(directory);
    await cp(directory, `${directory}.original`, { recursive: true });
    calls = callsIn((await trace(`--trace=${CHANGING_CALLS}`)).log, directory);
    expected = await contentOf(directory);
  });

  test('syncs the whole copy before it replaces identity.json, and syncs that before it deletes old files', () => {
    const isSwitch = ({ target }: Call): boolean => target === join(directory, 'identity.json');
    const isOld = ({ name, path }: Call): boolean =>
      path.startsWith(join(directory, 'classic-level')) && !(name === 'openat' && path.endsWith('LOCK'));
    const switchAt = calls.findIndex(isSwitch);
    const copying = calls.slice(0, switchAt);
    expect(copying.map(({ path }) => path).join()).toMatch(/\.sst.*\.seg/);
    // The name of the temporary identity file need not be durable.
    expect(unsyncedAfter(copying)).toEqual([`name ${join(directory, 'identity.json.part')}`]);
    const firstChangeOfOld = calls.findIndex(isOld);
    expect(firstChangeOfOld).toBeGreaterThan(switchAt);
    expect(unsyncedAfter(calls.slice(0, firstChangeOfOld))).toEqual([]);
    // The second identity file no longer names the old folder, which must not return after a power failure.
    const beforeLastIdentity = calls.slice(calls.findLastIndex(isOld), calls.findLastIndex(isSwitch));
    expect(beforeLastIdentity.filter(({ name }) => name === 'fsync').map(({ path }) => path)).toContain(directory);
  });

  test('that was killed before it synced the new identity.json syncs it before it deletes old files', async () => {
    const switchAt = calls.findIndex(({ target }) => target === join(directory, 'identity.json'));
    await interrupt(calls[switchAt + 1] as Call, 'signal=KILL');
    await rm(`${directory}.original`, { recursive: true });
    await cp(directory, `${directory}.original`, { recursive: true });
    const resumed = callsIn((await trace(`--trace=${CHANGING_CALLS}`)).log, directory);
    expect(resumed.slice(0, 3)).toMatchObject([
      { path: expect.stringMatching(/LOCK$/) },
      { name: 'fsync', path: directory },
      { name: expect.stringMatching('unlink') },
    ]);
  });

  test('that is killed at any file operation leaves all data, which 0.11.0 can open until the switch', async () => {
    const oldMain = await buildRelease(PREVIOUS_RELEASE);
    const outcomes = { old: 0, switched: 0 };
    for (const call of distinctCalls()) {
      expect((await interrupt(call, 'signal=KILL')).log, call.line).toContain('killed by SIGKILL');
      const files = await filesOf(directory);
      const isOld = files['identity.json'] === oldFiles['identity.json'];
      outcomes[isOld ? 'old' : 'switched'] += 1;
      if (isOld) expect(files, call.line).toMatchObject(oldFiles);
      // The old files are equal each time, so 0.11.0 starts only beside some of the partial copies, and the complete one.
      if (isOld && (outcomes.old % 20 === 0 || call.target?.endsWith('identity.json') === true))
        await writeWith(oldMain);
      await convert(directory);
      expect(await contentOf(directory), call.line).toEqual(expected);
    }
    expect(outcomes.old).toBeGreaterThan(50);
    expect(outcomes.switched).toBeGreaterThan(10);
  });

  /** Lets a release write to a copy of the directory. A later conversion must not reuse the outdated partial copy. */
  async function writeWith(main: string): Promise<void> {
    const dataDir = `${directory}.copy`;
    await cp(directory, dataDir, { recursive: true });
    const member = await serve(main, { ...spec, dataDir });
    const client = new MemberClient(spec.endpoint);
    await client.put('after-the-kill', 'value', 60_000).finally(() => client.close());
    await kill(member);
    await convert(dataDir);
    const { entries } = await contentOf(dataDir);
    expect(entries.slice(0, expected.entries.length)).toEqual(expected.entries);
    expect(entries.map(({ data }) => data).join()).toContain(Buffer.from('after-the-kill').toString('hex'));
    await rm(dataDir, { recursive: true });
  }

  test('that finds the disk full at any file operation deletes its copy, and then succeeds in the same process', async () => {
    let deletedCopies = 0;
    for (const call of distinctCalls().filter(({ name }) => !/unlink|rmdir/.test(name))) {
      const { stdout, log } = await interrupt(call, 'error=ENOSPC', '--seccomp-bpf');
      expect.soft(log, call.line).toContain('(INJECTED)');
      for (const line of stdout.trim().split('\n').slice(0, -1)) {
        const { message, names } = JSON.parse(line);
        const isAfterSwitch = calls.indexOf(call) > calls.findIndex(({ target }) => target?.endsWith('identity.json'));
        if (isAfterSwitch) continue;
        // The conversion takes the old folder's lock before it has read any size.
        const isOldLock = call.path === join(directory, 'classic-level/LOCK');
        expect.soft(message, call.line).toContain(isOldLock ? 'ENOSPC' : 'needs about 9 MiB of free space');
        expect.soft(names, call.line).toEqual(['classic-level', 'identity.json', 'revision-times']);
        deletedCopies += 1;
      }
      expect(await contentOf(directory), call.line).toEqual(expected);
    }
    expect(deletedCopies).toBeGreaterThan(40);
  });
});

function callsIn(log: string, directory: string): readonly Call[] {
  const calls: Call[] = [];
  const counts = new Map<string, number>();
  /** The start of each thread's call that strace has printed as unfinished. */
  const unfinished = new Map<string, string>();
  for (const printed of log.split('\n')) {
    const [, thread = '', rest = ''] = /^(\d+) +(.*)/.exec(printed) ?? [];
    const line = rest.replace(/^<\.\.\. \w+ resumed>/, () => unfinished.get(thread) ?? '');
    if (line.endsWith('<unfinished ...>')) {
      unfinished.set(thread, line.replace(' <unfinished ...>', ''));
      continue;
    }
    const [, name = '', descriptorPath] = /^(\w+)\((?:\d+<([^>]*)>)?/.exec(line) ?? [];
    const quoted = Array.from(line.matchAll(/"([^"]*)"/g), ([, text]) => text);
    const path = descriptorPath ?? quoted[0] ?? '';
    if (path !== directory && !path.startsWith(`${directory}/`)) continue;
    const key = `${thread} ${name} ${path}`;
    const occurrence = (counts.get(key) ?? 0) + 1;
    counts.set(key, occurrence);
    if (/ = -1 E/.test(line) || (name === 'openat' && !/O_CREAT|O_DSYNC/.test(line))) continue;
    calls.push({ name, path, target: name.startsWith('rename') ? quoted[1] : undefined, occurrence, line });
  }
  return calls;
}

/** Returns the contents and names of files that a power failure after these calls could lose. */
function unsyncedAfter(calls: readonly Call[]): readonly string[] {
  const [contents, names, syncedByWrites] = [new Set<string>(), new Set<string>(), new Set<string>()];
  for (const { name, path, target, line } of calls) {
    if (name.endsWith('sync')) {
      contents.delete(path);
      for (const child of names) if (dirname(child) === path) names.delete(child);
    } else if (target !== undefined) {
      if (contents.delete(path)) contents.add(target);
      names.delete(path);
      names.add(target);
    } else if (/unlink|rmdir/.test(name)) {
      contents.delete(path);
      names.delete(path);
    } else if (line.includes('O_DSYNC')) syncedByWrites.add(path);
    else if (/openat|mkdir/.test(name)) names.add(path);
    else if (name.includes('write') && !syncedByWrites.has(path)) contents.add(path);
  }
  // A start creates a missing lock file, and reads neither RocksDB's messages nor its empty WAL.
  const isNeeded = (path: string): boolean => !/^(LOCK|LOG|\d+\.log)$/.test(basename(path));
  const listed = (kind: string, paths: ReadonlySet<string>) =>
    [...paths].filter(isNeeded).map((path) => `${kind} ${path}`);
  return [...listed('content', contents), ...listed('name', names)];
}
