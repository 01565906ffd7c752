/**
 * Takes backups at random moments under load, and restores them after further writes. No revision or fencing token may
 * be reused, all data in the backup must be present, and a returning member of the old cluster must stay out.
 *
 * QUORATE_NIGHTLY=1 runs 100 restores (several minutes) instead of a few.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, expect, it } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { MaintenanceDefinition } from '../../../proto/gen/etcd/maintenance.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { seededRandom } from '../../../server/lib/random.ts';
import { initialClusterOf, memberFlags } from '../../harness/member-flags.ts';
import { freePort } from '../../harness/ports.ts';
import { firstSeed, runs } from '../../harness/seed.ts';
import { callMember, memberList, untilVoting } from '../../integration/members-client.ts';
import { backUp, runRestore } from '../../integration/restoring.ts';

const RESTORES = runs({ always: 3, nightly: 100 });
const WRITERS = 4;
const LOCK_USERS = 3;
const folder = await mkdtemp(join(tmpdir(), 'quorate-restored-'));
const urls = { a: `http://127.0.0.1:${await freePort()}`, b: `http://127.0.0.1:${await freePort()}` };
const initialCluster = initialClusterOf(urls);
const started: RunningServer[] = [];
afterAll(async () => {
  await Promise.all(started.map((server) => server.stop()));
  await rm(folder, { recursive: true, force: true });
});

/** Starts a member with the same flags every time, as a StatefulSet does. */
async function start(name: 'a' | 'b', dataDir: string): Promise<RunningServer> {
  const config = createConfig({ ...memberFlags(name, urls), 'data-dir': join(folder, dataDir) });
  const server = await startServer({ ...config, joinsByItself: true });
  started.push(server);
  return server;
}

/** Records the revisions and fencing tokens that clients have received from the successive clusters. */
class Witness {
  revision = 0;
  token = 0;
  /** The acknowledged values, by key and revision. */
  puts = new Map<string, Map<number, string>>();

  put(key: string, value: string, revision: number): void {
    const puts = this.puts.get(key) ?? new Map<number, string>();
    expect(puts.has(revision)).toBe(false);
    this.puts.set(key, puts.set(revision, value));
    this.revision = Math.max(this.revision, revision);
  }
}

/** Runs writers and lock clients until `signal` is aborted. */
async function load(client: Client, witness: Witness, signal: AbortSignal): Promise<void> {
  const untilGone = async (work: (round: number) => Promise<void>): Promise<void> => {
    for (let round = 0; !signal.aborted; round += 1) await work(round).catch(() => undefined);
  };
  const tokens = new Set<number>();
  const writers = Array.from({ length: WRITERS }, (_, writer) =>
    untilGone(async (round) => {
      const [key, value] = [`k${writer}`, `${witness.revision} ${round}`];
      const { revision } = await client.kv.put(key, value, { signal });
      witness.put(key, value, revision);
    }),
  );
  const users = Array.from({ length: LOCK_USERS }, (_, user) =>
    untilGone(() =>
      client.mutex(`m${user % 2}`).run(
        async ({ token }) => {
          expect(tokens.has(token)).toBe(false);
          tokens.add(token);
          witness.token = Math.max(witness.token, token);
        },
        { signal },
      ),
    ),
  );
  await Promise.all([...writers, ...users]);
}

it(`${RESTORES} restores from backups reuse no revision or fencing token, and lose no saved data`, async () => {
  const seed = firstSeed();
  const random = seededRandom(seed);
  const witness = new Witness();
  const file = join(folder, 'backup.db');
  let [a, b] = await Promise.all([start('a', 'a0'), start('b', 'b0')]);
  for (let trial = 1; trial <= RESTORES; trial += 1) {
    const label = `seed ${seed}, restore ${trial}`;
    const stopping = new AbortController();
    const client = await connect([a, b].flatMap(({ clientUrls }) => clientUrls));
    const loaded = load(client, witness, stopping.signal);
    await delay(50 + random.below(400));
    await writeFile(file, await backUp(random.below(2) === 0 ? a : b));
    await delay(random.below(300));
    stopping.abort();
    await Promise.all([a.stop(), b.stop()]);
    await Promise.all([loaded, client.close({ timeout: 1_000 })]);

    const flags = ['--name=a', `--initial-cluster=${initialCluster}`, `--initial-advertise-peer-urls=${urls.a}`];
    const result = await runRestore(
      file,
      `--data-dir=${join(folder, `a${trial}`)}`,
      '--wait-for-majority=false',
      ...flags,
    );
    expect(result, label).toMatchObject({ reason: 'stopped', error: '' });
    const saved = Number(/restored revision (\d+)/.exec(result.out)?.[1]);
    a = await start('a', `a${trial}`);
    // Start b with its data directory from the old cluster.
    b = await start('b', `b${trial - 1}`);
    const next = await connect(a);
    await expectSaved(next, witness, saved, label);
    const before = witness.revision;
    const { revision } = await next.kv.put('after', 'x');
    expect(revision, label).toBeGreaterThan(before);
    const { token } = await next.mutex('after').acquire();
    expect(token, label).toBeGreaterThan(witness.token);
    Object.assign(witness, { revision, token, puts: new Map() });
    const { members } = await callMember(a, memberList, { linearizable: true });
    expect(
      members.map(({ name }) => name),
      label,
    ).toEqual(['a']);
    expect((await callMember(b, MaintenanceDefinition.methods.status, {})).leader, label).toBe(0n);
    await Promise.all([next.close(), b.stop()]);
    b = await start('b', `b${trial}`);
    await untilVoting(b, a);
  }
  await Promise.all([a.stop(), b.stop()]);
}, 1_200_000);

/** Checks that each key has its last acknowledged put up to revision `saved`, or a later put that was in flight. */
async function expectSaved(client: Client, { puts }: Witness, saved: number, label: string): Promise<void> {
  for (const [key, answered] of puts) {
    const last = Math.max(0, ...[...answered.keys()].filter((revision) => revision <= saved));
    const found = await client.kv.get(key);
    const revision = found?.modRevision ?? 0;
    expect(revision, `${label}, ${key}`).toBeGreaterThanOrEqual(last);
    expect(revision, `${label}, ${key}`).toBeLessThanOrEqual(saved);
    if (revision === last && found !== null) {
      expect(Buffer.from(found.value).toString(), `${label}, ${key}`).toBe(answered.get(last));
    }
  }
}
