import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.js';
import { type RevisionTime, RevisionTimes } from '../../../../server/member/maintenance/revision-times.js';
import { RevisionTimesFile } from '../../../../server/storage/data-dir/revision-times-file.js';
import { VirtualClock } from '../../node/virtual-clock.js';

const HOUR = 3_600_000;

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

  it('does not report a revision as old based on a saved sample whose time or revision lies in the future', () => {
    const clock = new VirtualClock();
    const loaded = [
      { wallTimeMs: clock.wallTime() - 3 * HOUR, revision: 10 },
      { wallTimeMs: clock.wallTime() - 2 * HOUR, revision: 999 },
      { wallTimeMs: clock.wallTime() + HOUR, revision: 20 },
    ];
    const node = { machine: { revision: 30, compactedRevision: -1 } };
    const times = new RevisionTimes({ node, clock, saved: { loaded, save: () => undefined } });
    expect([4 * HOUR, HOUR, 1].map((ms) => times.revisionBefore(ms))).toEqual([0, 10, 10]);
  });
});

describe('the file that records when revisions were written', () => {
  it('returns what was saved, unless the file is damaged or belongs to another cluster', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-revision-times-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    const open = (clusterId = 7n) => RevisionTimesFile.open(folder, clusterId, silentLogger);
    const samples = [1, 2].map((n) => ({ wallTimeMs: 1_700_000_000_000 + n, revision: 10 * n }));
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
});
