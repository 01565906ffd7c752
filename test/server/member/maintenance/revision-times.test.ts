import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { type RevisionTime, RevisionTimes } from '../../../../server/member/maintenance/revision-times.ts';
import { RevisionTimesFile } from '../../../../server/storage/data-dir/revision-times-file.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';

const HOUR = 3_600_000;

async function temporaryFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-revision-times-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  return folder;
}

describe('RevisionTimes (samples that map time to revisions)', () => {
  it('covers a day with under 600 samples, and estimates the age of the oldest revision within 4 %', async () => {
    const clock = new VirtualClock();
    const startedAt = clock.now();
    const machine = {
      compactedRevision: -1,
      get revision() {
        return 1 + Math.floor((clock.now() - startedAt) / 1_000);
      },
    };
    let most = 0;
    const saved = { loaded: [], save: ({ length }: readonly RevisionTime[]) => void (most = Math.max(most, length)) };
    const times = new RevisionTimes({ node: { machine }, clock, saved });
    times.start();
    await clock.advance(24 * HOUR);
    expect(most).toBeLessThan(600);
    expect(times.historyMs).toBe(24 * HOUR);
    machine.compactedRevision = machine.revision - 3_600;
    expect(times.historyMs).toBeLessThanOrEqual(HOUR);
    expect(times.historyMs).toBeGreaterThan(0.96 * HOUR);
    await clock.advance(HOUR);
    expect([times.ageOf(1), times.ageOf(machine.revision + 1)]).toEqual([25 * HOUR, 0]);
  });

  it('reports the age of the oldest revision as 0 if every sampled revision is compacted', () => {
    let now = 0;
    const clock = Object.assign(new VirtualClock(), { now: () => (now += 1) });
    const machine = { revision: 5, compactedRevision: -1 };
    const times = new RevisionTimes({ node: { machine }, clock });
    Object.assign(machine, { revision: 9, compactedRevision: 9 });
    expect(times.historyMs).toBe(0);
  });

  it('does not report a revision as old based on a saved sample whose revision lies in the future', () => {
    const clock = new VirtualClock();
    const loaded = [
      { ageMs: 3 * HOUR, revision: 10 },
      { ageMs: 2 * HOUR, revision: 999 },
    ];
    const node = { machine: { revision: 30, compactedRevision: -1 } };
    const times = new RevisionTimes({ node, clock, saved: { loaded, save: () => undefined } });
    expect([4 * HOUR, HOUR, 1].map((ms) => times.revisionBefore(ms))).toEqual([0, 10, 10]);
  });
});

describe('the age of history after a restart', () => {
  /** Returns a function that runs a member for `ms` with a wall clock that is off by `offsetMs`, always on one folder. */
  async function member() {
    const folder = await temporaryFolder();
    const machine = { revision: 1, compactedRevision: -1 };
    let elapsedMs = 0;
    return async (ms: number, { offsetMs = 0, crashes = false } = {}) => {
      const clock = new VirtualClock();
      const origin = 1_800_000_000_000 + elapsedMs + offsetMs - clock.now();
      clock.wallTime = () => origin + clock.now();
      const saved = await RevisionTimesFile.open(folder, 7n, silentLogger, clock);
      const times = new RevisionTimes({ node: { machine }, clock, saved });
      times.start();
      for (let passed = 0; passed < ms; passed += 1_000) await saved.saved().then(() => clock.advance(1_000));
      await saved.saved();
      if (!crashes) times.stop();
      await saved.saved();
      elapsedMs += ms;
      return times.ageOf(1);
    };
  }

  it.each([120, -120])('is correct during and after a boot whose clock is off by %i hours', async (hours) => {
    const run = await member();
    await run(20_000);
    expect([await run(20_000, { offsetMs: hours * HOUR }), await run(20_000)]).toEqual([40_000, 60_000]);
  });

  it('includes the time without writes, except the last minute before a crash', async () => {
    const run = await member();
    await run(300_000, { crashes: true });
    expect(await run(0)).toBeGreaterThanOrEqual(240_000);
  });
});

describe('the file that records when revisions were written', () => {
  it('returns what was saved, unless the file is damaged or belongs to another cluster', async () => {
    const folder = await temporaryFolder();
    const open = (clusterId = 7n) => RevisionTimesFile.open(folder, clusterId, silentLogger, new VirtualClock());
    const samples = [1, 2].map((n) => ({ ageMs: 5 - n, revision: 10 * n }));
    const file = await open();
    expect(file.loaded).toEqual([]);
    file.save(samples);
    await file.saved();
    expect([(await open()).loaded, (await open(8n)).loaded]).toEqual([samples, []]);
    const path = join(folder, 'revision-times');
    const text = await readFile(path, 'utf8');
    await writeFile(path, text.slice(0, -2));
    expect((await open()).loaded).toEqual(samples.slice(0, 1));
    await writeFile(path, `${text}1 30\n`);
    expect((await open()).loaded).toEqual([]);
  });

  it('counts the ages from the newest sample in a file of release 0.6.0', async () => {
    const folder = await temporaryFolder();
    await writeFile(join(folder, 'revision-times'), 'cluster 7\n1700000000000 10\n1700000005000 20\n');
    const { loaded } = await RevisionTimesFile.open(folder, 7n, silentLogger, new VirtualClock());
    expect(loaded).toEqual([
      { ageMs: 5_000, revision: 10 },
      { ageMs: 0, revision: 20 },
    ]);
  });
});
