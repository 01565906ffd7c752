import { Client, credentials } from '@grpc/grpc-js';
import { AuthDefinition } from '../../../../proto/gen/etcd/auth.ts';
import { expect, it } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { createConfig, startServer } from '../../../../server/index.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { AutoCompaction, type Retention } from '../../../../server/member/maintenance/auto-compaction.ts';
import { type RevisionTime, RevisionTimes } from '../../../../server/member/maintenance/revision-times.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';
import { callOn } from '../../rpc/call-on.ts';
import { ANY_PORTS } from '../../../harness/ports.ts';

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
    hasPressureCompaction = false,
    restartMinutes = minutes,
  }: {
    leads?: (minute: number) => boolean;
    fails?: (minute: number) => boolean;
    keys?: Record<string, string>;
    alarms?: readonly object[];
    onVisit?: (key: string, minute: number) => void;
    hasPressureCompaction?: boolean;
    restartMinutes?: number;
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
    alarms: { hasNoSpace: alarms.length > 0 },
    visitKeys(from: string, _max: number, visit: (kv: object) => void) {
      const [first, next] = Object.entries(keys).filter(([key]) => key >= from);
      if (first !== undefined) onVisit(first[0], seconds() / 60);
      if (first !== undefined) visit({ key: first[0], value: first[1] });
      return next?.[0];
    },
  };
  const node = {
    id: 1n,
    machine: machine as never,
    get leader() {
      return leads(seconds() / 60) ? 1n : 2n;
    },
  };
  const member = {
    async compact({ revision }: { revision: number }) {
      if (fails(seconds() / 60)) throw new QuorateError('NO_LEADER');
      done.push([seconds(), revision]);
      return { header: undefined as never };
    },
  };
  const saved = {
    loaded: [] as readonly RevisionTime[],
    save: (samples: readonly RevisionTime[]) => void (saved.loaded = samples),
  };
  for (let minute = 0; minute < minutes; minute += restartMinutes) {
    const times = new RevisionTimes({ node, clock, saved });
    const deps = { node, member, times, hasPressureCompaction, clock, logger: silentLogger };
    const tasks = [times, new AutoCompaction(deps, { ms: 0, revisions: 0, ...kept })];
    for (const task of tasks) task.start();
    await clock.advance(restartMinutes * MINUTE);
    for (const task of tasks) task.stop();
  }
  await clock.advance(minutes * MINUTE);
  return done;
}

it.each([{ ms: 10 * MINUTE }, { revisions: 600 }])(
  'auto-compaction waits for a stalled change feed until it lags by four retention periods (retention: %j)',
  async (kept) => {
    const keys = {
      'a/cursor': '{"revision":5,',
      'app/feed/f/cursor': '{"revision":300,"synced":true}',
      'feed/g/cursor': 'x',
    };
    const done = await compactions(kept, 47, { keys });
    const held = done.findIndex(([, revision]) => revision === 300);
    const [second = 0, revision = 0] = done[held + 1] ?? [];
    expect(held).toBeGreaterThan(0);
    // The cursor is 40 minutes old at second 2,700.
    expect(second).toBeGreaterThanOrEqual(2_700);
    expect(second).toBeLessThan(2_820);
    expect(revision).toBeGreaterThan(2_000);
  },
);

it("auto-compaction that waits for a slow change feed polls the feed's position instead of rescanning all keys", async () => {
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

it.each([
  [false, 61],
  [true, 5],
])(
  "during NOSPACE, auto-compaction drops a change feed's unread revisions unless low-space compaction is on (on: %s)",
  async (hasPressureCompaction, revision) => {
    const keys = { 'feed/f/cursor': '{"revision":5,"synced":true}' };
    const done = await compactions({ revisions: 30 }, 2, {
      keys,
      alarms: [{ type: 'noSpace' }],
      hasPressureCompaction,
    });
    expect(done.at(-1)?.[1]).toBe(revision);
  },
);

it.each([60, 3, 0.25])(
  'auto-compaction keeps slightly more history than the retention, even if the member restarts every %d minutes',
  async (restartMinutes) => {
    const done = await compactions({ ms: 10 * MINUTE }, 60, { restartMinutes });
    expect(done[0]?.[0]).toBeLessThan(660);
    expect(done.at(-1)?.[0]).toBeGreaterThan(3_540);
    for (const [place, [second, revision]] of done.entries()) {
      expect(second - revision).toBeGreaterThanOrEqual(599);
      // The history is longest just before the next compaction. A restart loses up to a minute of samples.
      expect((done[place + 1]?.[0] ?? second) - revision).toBeLessThan(restartMinutes === 60 ? 660 : 720);
    }
  },
);

it('auto-compaction works with authentication enabled', { tags: 'expensive', timeout: 30_000 }, async () => {
  const options = { 'data-dir': ':memory:', 'auto-compaction-retention': '1s', ...ANY_PORTS };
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
});

it('auto-compaction in revision mode keeps the configured number of revisions', async () => {
  expect(await compactions({ revisions: 100 }, 3)).toEqual([
    [100, 1],
    [160, 61],
  ]);
});

it('auto-compaction runs only on the leader, and immediately on a new leader', async () => {
  const [first] = await compactions({ ms: 10 * MINUTE }, 31, {
    leads: (minute) => minute > 29,
  });
  expect(first).toEqual([1_741, expect.toSatisfy((revision: number) => revision > 1_741 - 620)]);
});

it('auto-compaction retries a failed compaction', async () => {
  const done = await compactions({ revisions: 10 }, 7, { fails: (minute) => minute < 5 });
  expect(done.map(([second]) => second)).toEqual([310, 370]);
});
