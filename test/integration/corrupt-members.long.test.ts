/**
 * Flips one random bit in a file of one of three members, before it starts or while it runs. Corrupt data must never be
 * served: the member detects it and either rejoins with its peers' data or reports the error. If the bit was unused,
 * the member keeps running.
 *
 * QUORATE_NIGHTLY=1 runs 100 trials (ten minutes) instead of a few.
 */
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { MaintenanceDefinition } from '../../proto/gen/etcd/maintenance.ts';
import { afterAll, expect, it } from 'vitest';
import { type Client, connect } from '../../client/index.ts';
import { createConfig } from '../../server/config/config.ts';
import { FatalError } from '../../server/host/exit-codes.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { startServer } from '../../server/server.ts';
import { type Random, seededRandom } from '../../server/lib/random.ts';
import { memberFlags } from '../harness/member-flags.ts';
import { freePort } from '../harness/ports.ts';
import { firstSeed, runs } from '../harness/seed.ts';
import { callMember, untilVoting } from './members-client.ts';

const TRIALS = runs({ always: 4, nightly: 100 });
const RUNNING_TRIALS = runs({ always: 1, nightly: 10 });
const KEYS = 100;
const folder = await mkdtemp(join(tmpdir(), 'quorate-damaged-'));
const names = ['a', 'b', 'c'] as const;
const urls: Record<string, string> = {};
for (const name of names) urls[name] = `http://127.0.0.1:${await freePort()}`;
const running = new Map<string, RunningServer>();
afterAll(async () => {
  await Promise.all([...running.values()].map((server) => server.stop()));
  await rm(folder, { recursive: true, force: true });
});

async function start(name: string): Promise<RunningServer> {
  const config = createConfig({ ...memberFlags(name, urls), 'data-dir': join(folder, name) });
  const server = await startServer({ ...config, joinsByItself: true }, { logger: silentLogger });
  running.set(name, server);
  return server;
}

/** Flips a random bit in a random file that matches `pattern`, and returns a description of that bit. */
async function flipBit(directory: string, random: Random, pattern = /./): Promise<string> {
  const files = [];
  const all = await readdir(directory, { recursive: true });
  for (const name of all.filter((one) => pattern.test(one)).toSorted()) {
    const { size } = await stat(join(directory, name));
    if (size > 0 && (await stat(join(directory, name))).isFile()) files.push(name);
  }
  const name = files[random.below(files.length)] ?? '';
  const bytes = await readFile(join(directory, name));
  const [at, bit] = [random.below(bytes.length), random.below(8)];
  bytes[at] = (bytes[at] ?? 0) ^ (1 << bit);
  await writeFile(join(directory, name), bytes);
  return `${name}, bit ${bit} of byte ${at}`;
}

/** Starts a member, with retries while its peers notice that it went down. Returns undefined if it keeps refusing. */
async function startedAnyhow(name: string): Promise<RunningServer | undefined> {
  for (let attempt = 0; attempt < 5; attempt += 1) {
    try {
      return await start(name);
    } catch (error) {
      expect(error).toBeInstanceOf(FatalError);
      expect(error).toMatchObject({ reason: 'badDataDir', message: expect.stringMatching(/.{20}/) });
    }
  }
  return undefined;
}

it(`a member never serves corrupt data after a bit flip on disk (${TRIALS} trials)`, async () => {
  const seed = firstSeed();
  const random = seededRandom(seed);
  const [a] = await Promise.all(names.map(start));
  if (a === undefined) throw new Error('no member was started');
  const client = await connect(a);
  const outcomes = { 'started or rejoined': 0, refused: 0 };
  for (let trial = 1; trial <= TRIALS; trial += 1) {
    await write(client, trial);
    await running.get('c')?.stop();
    const what = `seed ${seed}, trial ${trial}: ${await flipBit(join(folder, 'c'), random)}`;
    const c = await startedAnyhow('c');
    if (c === undefined) {
      outcomes.refused += 1;
      await rm(join(folder, 'c'), { recursive: true });
      await untilVoting(await start('c'), a);
      continue;
    }
    await untilVoting(c, a);
    outcomes['started or rejoined'] += 1;
    const [own, others] = await Promise.all([c, a].map(hashOf));
    expect(own, what).toEqual(others);
  }
  console.log(JSON.stringify(outcomes));
  await client.close();
}, 1_800_000);

it(`a running member detects a bit flip on disk within a minute, and serves no corrupt data (${RUNNING_TRIALS} trials)`, async () => {
  const random = seededRandom(firstSeed());
  const [a] = await Promise.all(names.map(async (name) => running.get(name) ?? start(name)));
  if (a === undefined) throw new Error('no member was started');
  const client = await connect(a);
  for (let trial = 1; trial <= RUNNING_TRIALS; trial += 1) {
    await write(client, trial);
    // A stop flushes the state to a table file.
    await running.get('c')?.stop();
    const c = await start('c');
    await untilVoting(c, a);
    // A compaction may be about to delete the older tables. The newest table is in use.
    const files = await readdir(join(folder, 'c'), { recursive: true });
    const newest = files
      .filter((name) => name.endsWith('.sst'))
      .sort()
      .at(-1);
    const what = await flipBit(join(folder, 'c'), random, new RegExp(`^${newest}$`));
    const end = c.done;
    const timeout = AbortSignal.timeout(60_000);
    while (!timeout.aborted && (await Promise.race([end, delay(1_000, 'runs')])) === 'runs') {
      const [own, others] = await Promise.all([hashOf(c).catch(() => undefined), hashOf(a)]);
      if (own !== undefined) expect(own, what).toEqual(others);
    }
    expect(await Promise.race([end, delay(1, 'it runs')]), what).toBe('badDataDir');
    await untilVoting(await start('c'), a);
  }
  await client.close();
}, 1_800_000);

const { hashKV } = MaintenanceDefinition.methods;

async function hashOf(server: RunningServer): Promise<unknown> {
  const answer = await callMember(server, hashKV, { revision: 0n });
  return [answer.hash, answer.compactRevision];
}

async function write(client: Client, trial: number): Promise<void> {
  const keys = Array.from({ length: KEYS }, (_, key) => key);
  await Promise.all(keys.map((key) => client.kv.put(`k${key}`, `${trial} ${'v'.repeat(key * 10)}`)));
}
