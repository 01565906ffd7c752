/**
 * Loads the data directories and recorded responses of earlier releases. test/testdata/released/README.md describes the
 * files.
 */
import { execFile } from 'node:child_process';
import { mkdir, readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import type { MemberSpec } from '../../harness/etcd.ts';
import { freePort } from '../../harness/ports.ts';

const run = promisify(execFile);
const repository = resolve(import.meta.dirname, '../../..');

export type Release = keyof typeof PEER_PORTS;

export const releasedFile = (release: Release, name: string): string =>
  join(repository, 'test/testdata/released', release, name);

/** The base peer port of each release's data. The ports are fixed, because member IDs are derived from peer URLs. */
const PEER_PORTS = {
  ab26b6b: 26_310,
  febb792a: 31_310,
  '66fa5c96': 31_410,
  '4933b45a': 31_510,
  bbed14d6: 31_610,
  '260883ee': 31_710,
  '1e92becd': 31_810,
  '35c4e74e': 31_910,
  '7f2a11ac': 32_010,
  '285f7154': 32_110,
  '1df4142c': 32_210,
  e4738db3: 32_310,
};

/** The commit of every release, oldest first. */
export const RELEASES = Object.keys(PEER_PORTS) as readonly Release[];

/** Unpacks an archive under `root`. A single member has no peers, so it can listen on any free port. */
export async function unpackMembers(
  archive: string,
  count: number,
  root: string,
  release: Release,
): Promise<readonly MemberSpec[]> {
  const peerUrl = (number: number): string => `http://127.0.0.1:${PEER_PORTS[release] + number}`;
  await mkdir(root, { recursive: true });
  await run('tar', ['-xzf', releasedFile(release, `${archive}.tgz`), '-C', root]);
  const numbers = Array.from({ length: count }, (_, place) => place + 1);
  const initialCluster = numbers.map((number) => `m${number}=${peerUrl(number)}`).join(',');
  return Promise.all(
    numbers.map(async (number) => {
      const endpoint = `127.0.0.1:${await freePort()}`;
      return {
        name: `m${number}`,
        dataDir: join(root, `m${number}`),
        logFile: join(root, `m${number}.log`),
        endpoint,
        advertised: endpoint,
        peerListenUrl: count === 1 ? `http://127.0.0.1:${await freePort()}` : peerUrl(number),
        peerUrl: peerUrl(number),
        initialCluster,
      };
    }),
  );
}

/** A key as `etcdctl -w json` prints it. Omitted numbers are 0. */
export interface RecordedKey {
  readonly key: string;
  readonly value: string;
  readonly createRevision: string;
  readonly modRevision: string;
  readonly version: string;
  readonly lease: string;
}

export interface RecordedStore {
  readonly revision: number;
  readonly keys: readonly RecordedKey[];
  readonly hash: number;
  readonly compactRevision: number;
}

/** Reads a recorded JSON file with all numbers as strings, because 64-bit IDs do not fit a JavaScript number. */
async function readJson(name: string) {
  const text = await readFile(releasedFile('ab26b6b', name), 'utf8');
  return JSON.parse(text.replaceAll(/:(\d+)(?=[,}])/g, ':"$1"'));
}

export async function recordedStore(archive: string): Promise<RecordedStore> {
  const { header, kvs } = await readJson(`${archive}.json`);
  const [{ HashKV }] = await readJson(`${archive}.hashkv.json`);
  return {
    revision: Number(header.revision),
    keys: kvs.map((kv: Readonly<Record<string, string>>) => ({
      key: kv['key'],
      value: kv['value'] ?? '',
      createRevision: kv['create_revision'],
      modRevision: kv['mod_revision'],
      version: kv['version'],
      lease: kv['lease'] ?? '0',
    })),
    hash: Number(HashKV.hash),
    compactRevision: Number(HashKV.compact_revision),
  };
}

/** Runs the program that checks a release's samples with the current SDK. Rejects if a check fails. */
export async function checkSample(
  release: Release,
  endpoints: readonly string[],
  mode: 'read' | 'recovered' | 'fence',
): Promise<void> {
  const args = [releasedFile(release, 'program.mjs'), endpoints.join(','), mode];
  const { stdout } = await run(process.execPath, args, { cwd: repository });
  expect(stdout.trim()).toBe(`program of ${release}: ${mode} holds`);
}
