import { Client, credentials } from '@grpc/grpc-js';
import { AuthDefinition } from '@quorate/proto/etcd/auth.js';
import { expect, it } from 'vitest';
import { connect } from '../../../../client/index.js';
import { createConfig, startServer } from '../../../../server/index.js';
import { silentLogger } from '../../../../server/lib/logger.js';
import { QuorateError } from '../../../../server/lib/quorate-error.js';
import { AutoCompaction, type Retention } from '../../../../server/member/maintenance/auto-compaction.js';
import { VirtualClock } from '../../node/virtual-clock.js';
import { callOn } from '../../rpc/call-on.js';

const MINUTE = 60_000;

/** Runs auto-compaction on a store that gains a revision per second. Returns the compactions and their times. */
async function compactions(
  kept: Partial<Retention>,
  minutes: number,
  {
    leads = () => true,
    fails = () => false,
    keys = {},
    alarms = [],
    onVisit = () => undefined,
  }: {
    leads?: (minute: number) => boolean;
    fails?: (minute: number) => boolean;
    keys?: Record<string, string>;
    alarms?: readonly object[];
    onVisit?: (key: string, minute: number) => void;
  } = {},
): Promise<readonly (readonly [second: number, revision: number])[]> {
  const clock = new VirtualClock();
  const startedAt = clock.now();
  const seconds = (): number => Math.floor((clock.now() - startedAt) / 1_000);
  const done: [number, number][] = [];
  const machine = {
    get revision() {
      return seconds() + 1;
    },
    get compactedRevision() {
      return done.at(-1)?.[1] ?? -1;
    },
    alarms: { all: () => alarms },
    visitKeys(from: string, _max: number, visit: (kv: object) => void) {
      const [first, next] = Object.entries(keys).filter(([key]) => key >= from);
      if (first !== undefined) onVisit(first[0], seconds() / 60);
      if (first !== undefined) visit({ key: first[0], value: first[1] });
      return next?.[0];
    },
  };
  const compaction = new AutoCompaction(
    {
      node: {
        id: 1n,
        machine: machine as never,
        get leader() {
          return leads(seconds() / 60) ? 1n : 2n;
        },
      },
      member: {
        async compact({ revision }) {
          if (fails(seconds() / 60)) throw new QuorateError('NO_LEADER');
          done.push([seconds(), revision]);
          return { header: undefined as never };
        },
      },
      clock,
      logger: silentLogger,
    },
    { ms: 0, revisions: 0, ...kept },
  );
  compaction.start();
  await clock.advance(minutes * MINUTE);
  compaction.stop();
  await clock.advance(minutes * MINUTE);
  return done;
}

it.each([{ ms: 10 * MINUTE }, { revisions: 600 }])("stops at a feed's cursor for four times %j", async (kept) => {
  const keys = {
    'a/cursor': '{"revision":5,',
    'app/feed/f/cursor': '{"revision":300,"synced":true}',
    'feed/g/cursor': 'x',
  };
  const done = await compactions(kept, 47, { keys });
  expect(done.filter(([second]) => second >= 840).slice(0, 3)).toEqual([
    [840, 241],
    [900, 300],
    [2_700, 2_101],
  ]);
});

it('reads no other key while a cursor prevents any compaction, and continues when the cursor moves', async () => {
  const keys = { 'feed/f/cursor': '{"revision":100,', other: '' };
  const searches: number[] = [];
  const onVisit = (key: string, minute: number): void => {
    if (key === 'other') searches.push(minute);
    if (minute === 20) keys['feed/f/cursor'] = '{"revision":200,';
  };
  const done = await compactions({ revisions: 600 }, 25, { keys, onVisit });
  expect(done.map(([, revision]) => revision)).toEqual([1, 61, 100, 200]);
  expect(searches).toEqual([10, 11, 12, 21]);
});

it("ignores a feed's cursor during a NOSPACE alarm", async () => {
  const keys = { 'feed/f/cursor': '{"revision":5,"synced":true}' };
  expect(await compactions({ revisions: 30 }, 1, { keys, alarms: [{ type: 'noSpace' }] })).toEqual([[60, 31]]);
});

it('keeps history for the time that was asked for, and at most a tenth more', async () => {
  const done = await compactions({ ms: 10 * MINUTE }, 60);
  expect(done[0]).toEqual([660, 61]);
  expect(done.length).toBe(50);
  for (const [second, revision] of done) {
    expect(second - revision).toBeGreaterThanOrEqual(599);
    expect(second - revision).toBeLessThan(660);
  }
});

it('works in a member whose clients have to log in', async () => {
  const urls = { 'listen-client-urls': 'http://127.0.0.1:0', 'listen-peer-urls': 'http://127.0.0.1:0' };
  const options = { 'data-dir': ':memory:', 'auto-compaction-retention': '1s', ...urls };
  const server = await startServer(createConfig(options));
  const client = new Client((server.clientUrls[0] ?? '').replace('http://', ''), credentials.createInsecure());
  const { userAdd, userGrantRole, authEnable } = AuthDefinition.methods;
  const user = { name: 'root', password: 'secret', options: undefined, hashedPassword: '' };
  await callOn(client, AuthDefinition, userAdd, user);
  await callOn(client, AuthDefinition, userGrantRole, { user: 'root', role: 'root' });
  await callOn(client, AuthDefinition, authEnable, {});
  client.close();
  const root = await connect(server, { auth: { user: 'root', password: 'secret' } });
  const { revision } = await root.kv.put('k', '1');
  await root.kv.put('k', '2');
  const old = (): Promise<unknown> => root.kv.get('k', { consistency: { revision } });
  expect(await old()).toMatchObject({ key: 'k' });
  await expect.poll(() => old().catch(({ code }) => code), { timeout: 20_000 }).toBe('COMPACTED');
  await root.close();
  await server.stop();
}, 30_000);

it('keeps a number of revisions', async () => {
  expect(await compactions({ revisions: 100 }, 3)).toEqual([
    [120, 21],
    [180, 81],
  ]);
});

it('leaves it to the leader, and goes on where that one stopped', async () => {
  const done = await compactions({ ms: 10 * MINUTE }, 31, { leads: (minute) => minute > 29 });
  expect(done).toEqual([
    [1_800, 1_201],
    [1_860, 1_261],
  ]);
});

it('tries again what has failed', async () => {
  const done = await compactions({ revisions: 10 }, 6, { fails: (minute) => minute < 5 });
  expect(done.map(([second]) => second)).toEqual([300, 360]);
});
