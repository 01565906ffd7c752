/** Checks that the built package still has every public name of a release: exports, flags, metrics and more. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { connect } from '../../../client/index.js';
import { commands } from '../../../ctl/spec/commands.js';
import { startServer, TestClock } from '../../../server/index.js';
import { quorateMain, requirePeer, useMembers } from '../../harness/etcd.js';
import { RELEASES } from './old-release.js';
import { releasedFile } from './released-data.js';

const root = resolve(import.meta.dirname, '../../..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const matches = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, name = '']) => name);
const node = (...args: string[]): string => execFileSync(process.execPath, args, { cwd: root, encoding: 'utf8' });
const flagsOf = (...command: string[]): string[] => matches(node(quorateMain, ...command, '--help'), /^ +(--[\w-]+)/gm);
const entries: Record<string, { readonly types: string }> = JSON.parse(read('package.json')).exports;

/** Returns the exported names from the declaration files, which list types as well as values. */
function exportedNames(): string[] {
  return Object.entries(entries).flatMap(([entry, { types }]) => {
    if (entry === './proto/*') return [];
    const lists = matches(read(types), /^export (?:type )?\{([^}]*)\}/gm).join(',');
    const declared = matches(read(types), /^export (?:declare )?(?:function|class|const|interface|type) (\w+)/gm);
    return [...matches(lists, /(\w+)\s*(?:,|$)/g), ...declared].map((name) => `${entry} ${name}`);
  });
}

async function methodNames(): Promise<string[]> {
  const server = await startServer({ dataDir: ':memory:' });
  const client = await connect(server);
  onTestFinished(() => client.close().then(() => server.stop()));
  const objects = {
    barrier: client.barrier('barrier'),
    client,
    clock: new TestClock(),
    election: client.election('election'),
    kv: client.kv,
    latch: client.latch('latch', ['part']),
    lease: await client.lease.grant({ ttl: 60_000 }),
    leases: client.lease,
    lock: await client.mutex('lock').acquire(),
    mutex: client.mutex('mutex'),
    rwLock: client.rwLock('rwLock'),
    schedules: client.schedules,
    semaphore: client.semaphore('semaphore', { permits: 1 }),
    txn: client.txn(),
  };
  return Object.entries(objects).flatMap(([owner, object]) =>
    Object.getOwnPropertyNames(Object.getPrototypeOf(object)).map((name) => `${owner}.${name}`),
  );
}

describe.runIf(requirePeer('quorate')).each(RELEASES.slice(1))('the public interface of release %s', (release) => {
  const cluster = useMembers('quorate', 1);
  const released = readFileSync(releasedFile(release, 'surface.txt'), 'utf8');
  const offered: Record<string, () => string[] | Promise<string[]>> = {
    entry: () => Object.keys(entries),
    error: () => matches(read('docs/reference/errors.md'), /^\| `(\w+)`/gm),
    export: exportedNames,
    flag: flagsOf,
    'helm-value': () => Object.keys(parse(read('deploy/helm/quorate/values.yaml'))),
    method: methodNames,
    metric: async () =>
      matches(await (await fetch(`http://${cluster().endpoints[0]}/metrics`)).text(), /^# TYPE (\w+)/gm),
    proto: () =>
      readdirSync(join(root, 'proto/quorate/v1')).flatMap((file) =>
        matches(read(`proto/quorate/v1/${file}`), /^ *(?:service|rpc|message) (\w+)/gm),
      ),
    quoratectl: () => commands.flatMap(({ name, aliases = [] }) => [name, ...aliases]),
    'restore-flag': () => flagsOf('restore'),
  };

  it.each([...new Set(matches(released, /^(\S+) /gm))])(
    'has lost no name in the current version (kind of name: %s)',
    async (kind) => {
      const today = (await offered[kind]?.()) ?? [];
      const names = matches(released, new RegExp(`^${kind} (.+)`, 'gm'));
      expect(names.filter((name) => !today.includes(name))).toEqual([]);
    },
  );
});
