/** Tests that a member with corrupt data rejoins automatically, but only if its peers have a quorum without it. */
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { FRAME_HEADER_BYTES, SEGMENT_HEADER_BYTES } from '../../../server/storage/log/segment-format.ts';
import { initialClusterOf, memberFlags, type PeerUrls } from '../../harness/member-flags.ts';
import { freePort } from '../../harness/ports.ts';
import { idOf, untilVoting } from '../../integration/members-client.ts';
import { backUp, runRestore } from '../../integration/restoring.ts';
import { flipBit, segmentsIn } from '../storage/disk-kit.ts';

const NAMES = ['a', 'b', 'c'] as const;
type Name = (typeof NAMES)[number];
let folder = '';
let urls: PeerUrls;
let running = new Map<Name, RunningServer>();
let lines: string[] = [];

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-replaced-'));
  const ports = await Promise.all(NAMES.map(() => freePort()));
  urls = Object.fromEntries(NAMES.map((name, place) => [name, `http://127.0.0.1:${ports[place]}`]));
  lines = [];
});
afterEach(async () => {
  await Promise.all([...running.values()].map((server) => server.stop()));
  running = new Map();
  await rm(folder, { recursive: true, force: true });
});

async function start(name: Name): Promise<RunningServer> {
  const config = createConfig({
    ...memberFlags(name, urls),
    'data-dir': join(folder, name),
  });
  const log = (text: string): number => lines.push(text);
  const logger = { ...silentLogger, warn: log, error: log };
  const server = await startServer({ ...config, joinsByItself: true }, { logger });
  running.set(name, server);
  return server;
}

async function stop(name: Name): Promise<void> {
  await running.get(name)?.stop();
  running.delete(name);
}

/** Flips one bit in the first record of the log. */
function corrupt(name: Name): void {
  const [oldestSegment = ''] = segmentsIn(join(folder, name));
  flipBit(oldestSegment, SEGMENT_HEADER_BYTES + FRAME_HEADER_BYTES);
}

it('a corrupt member rejoins under a new ID, and deletes its corrupt data once it is a voter', async () => {
  const [a] = await Promise.all(NAMES.map(start));
  if (a === undefined) throw new Error('no member was started');
  const client = await connect(a);
  for (let key = 0; key < 50; key += 1) await client.kv.put(`k${key}`, 'v');
  const url = urls['c'] ?? '';
  const former = await idOf(a, url);
  await stop('c');
  corrupt('c');
  // Retry, because the peers may not have noticed yet that the member is down.
  await expect
    .poll(async () =>
      start('c').then(
        () => true,
        () => false,
      ),
    )
    .toBe(true);
  expect(lines).toContain('the data is corrupt: rejoining the cluster as a new member');
  const c = running.get('c');
  if (c === undefined) throw new Error('the member is not running');
  await untilVoting(c, a);
  expect(await idOf(a, url)).not.toBe(former);
  const own = await connect(c);
  expect((await own.kv.get('k49', { consistency: 'serializable' }))?.version).toBe(1);
  await expect.poll(() => existsSync(join(folder, 'c.removed'))).toBe(false);
  await Promise.all([client.close(), own.close()]);
});

it('a corrupt member keeps its data and fails to start if the healthy members have no quorum', async () => {
  const [a] = await Promise.all(NAMES.map(start));
  if (a === undefined) throw new Error('no member was started');
  const client = await connect(a);
  for (let key = 0; key < 50; key += 1) await client.kv.put(`k${key}`, 'v');
  await client.close();
  await Promise.all([stop('b'), stop('c')]);
  corrupt('c');
  await expect(start('c')).rejects.toMatchObject({ reason: 'badDataDir' });
  await stop('a');
  await expect(start('c')).rejects.toMatchObject({ reason: 'badDataDir' });
  expect(existsSync(join(folder, 'c.removed'))).toBe(false);
  expect(lines).toContain('the data is corrupt, and the cluster cannot replace this member now');
}, 60_000);

it('the member that bootstrapped a restored cluster rejoins that cluster after its data is corrupted', async () => {
  const [first] = await Promise.all(NAMES.map(start));
  if (first === undefined) throw new Error('no member was started');
  const file = join(folder, 'backup.db');
  await writeFile(file, await backUp(first));
  await Promise.all(NAMES.map(stop));
  await Promise.all(NAMES.map((name) => rm(join(folder, name), { recursive: true })));
  const places = ['--name=a', `--data-dir=${join(folder, 'a')}`, `--initial-advertise-peer-urls=${urls['a']}`];
  const result = await runRestore(
    file,
    ...places,
    `--initial-cluster=${initialClusterOf(urls)}`,
    '--wait-for-majority=false',
  );
  expect(result).toMatchObject({ reason: 'stopped', error: '' });
  const a = await start('a');
  const b = await start('b');
  await untilVoting(b, a);
  await untilVoting(await start('c'), a);
  await stop('a');
  corrupt('a');
  await expect
    .poll(() =>
      start('a').then(
        () => true,
        () => false,
      ),
    )
    .toBe(true);
  const again = running.get('a');
  if (again === undefined) throw new Error('the member is not running');
  await untilVoting(again, b);
});
