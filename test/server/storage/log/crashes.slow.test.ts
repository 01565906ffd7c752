/** Ends the writer of a log at every file operation, also during its recovery, and checks what the next start reads. */
import { describe, expect, it } from 'vitest';
import { type Random, seededRandom } from '../../../../server/lib/random.ts';
import { EngineError } from '../../../../server/storage/engine/engine.ts';
import { segmentName } from '../../../../server/storage/log/segment-format.ts';
import { firstSeed, runs } from '../../../harness/seed.ts';
import { expensiveIf } from '../../../harness/tags.ts';
import {
  type Content,
  contentAfter,
  contentOf,
  describeContent,
  drawBatch,
  EMPTY,
  entryAt,
  lastIndexOf,
  openEmpty,
  reopen,
} from './log-model.ts';
import { systemError, VirtualFolder } from './virtual-folder.ts';

const ENDINGS = ['power cut', 'kill', 'EIO', 'ENOSPC'] as const;
type Ending = (typeof ENDINGS)[number];

class Member {
  readonly disk: VirtualFolder;
  readonly #random: Random;
  /** The content that the member has acknowledged, and the content after the batch in flight. */
  #acknowledged: Content = EMPTY;
  #inFlight: Content = EMPTY;
  /** The commit index of the last synced batch. A power cut may lose a later one. */
  #syncedCommit = 0;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    this.disk = new VirtualFolder(seededRandom(seed + 1));
  }

  /** Opens the log and appends batches until the file operation `step`. Returns false if there were fewer operations. */
  async run(batches: number, step: number, ending: Ending): Promise<boolean> {
    const { disk } = this;
    const ended = Promise.withResolvers<true>();
    let [steps, hasEnded] = [0, false];
    disk.onStep = () => {
      steps += 1;
      if (steps !== step) return;
      if (ending === 'EIO' || ending === 'ENOSPC') throw systemError(ending);
      hasEnded = true;
      this.#end(ending);
      ended.resolve(true);
    };
    const working = this.#work(batches, () => hasEnded).catch((error: unknown) => {
      if (!(error instanceof EngineError) && (error as { code?: string }).code !== ending) throw error;
    });
    await Promise.race([working, ended.promise]);
    if (!hasEnded) this.#end(ending);
    return steps >= step;
  }

  async check(): Promise<Content> {
    const found = await contentOf(this.disk.mount());
    const text = describeContent(found);
    if (text !== describeContent(this.#inFlight)) expect(text).toBe(describeContent(this.#acknowledged));
    expect(found.hardState.commit).toBeGreaterThanOrEqual(this.#syncedCommit);
    expect(found.hardState.commit).toBeLessThanOrEqual(Math.min(this.#inFlight.hardState.commit, lastIndexOf(found)));
    return found;
  }

  async #work(batches: number, hasEnded: () => boolean): Promise<void> {
    const folder = this.disk.mount();
    const found = await this.check();
    const log = await reopen(folder);
    // A member relies on all that it has read once the log is open.
    this.#acknowledged = this.#inFlight = found;
    this.#syncedCommit = found.hardState.commit;
    for (let count = 0; count < batches && !hasEnded(); count += 1) {
      const batch = drawBatch(this.#random, this.#acknowledged);
      const before = this.#acknowledged;
      this.#inFlight = contentAfter(before, batch);
      await log.append(batch);
      if (hasEnded()) return;
      this.#acknowledged = this.#inFlight;
      if (describeContent(before) !== describeContent(this.#inFlight))
        this.#syncedCommit = this.#inFlight.hardState.commit;
    }
  }

  #end(ending: Ending): void {
    if (ending === 'power cut') this.disk.cutPower();
    else this.disk.kill();
  }
}

async function newMember(seed: number): Promise<Member> {
  const member = new Member(seed);
  await (await openEmpty(member.disk.mount())).close();
  return member;
}

describe('the log after a crash', () => {
  const seeds = Array.from({ length: runs({ always: 2, nightly: 100 }) }, (_, run) => firstSeed() + run);

  for (const seed of seeds)
    it.each(ENDINGS)(
      `has every acknowledged batch, and all or nothing of the next: %s at each operation, seed ${seed}`,
      expensiveIf(seed !== seeds[0]),
      async (ending) => {
        let step = 1;
        for (; ; step += 1) {
          const member = await newMember(seed);
          if (!(await member.run(40, step, ending))) break;
          await member.check();
          await member.run(5, Infinity, 'power cut');
          await member.check();
        }
        expect(step).toBeGreaterThan(100);
      },
    );

  it('has every acknowledged batch after a series of crashes, many of them during recovery', {
    tags: 'expensive',
  }, async () => {
    for (let seed = firstSeed(); seed < firstSeed() + runs({ always: 100, nightly: 10_000 }); seed += 1) {
      const [member, random] = [await newMember(seed), seededRandom(seed + 2)];
      for (let crash = 0; crash < 40; crash += 1) {
        await member.run(10, 1 + random.below(50), ENDINGS[random.below(ENDINGS.length)] ?? 'kill');
        await member.check().catch((error: unknown) => expect.unreachable(`seed ${seed}: ${String(error)}`));
      }
    }
  });

  it('opens after a torn write into a new segment, and then one into the segment before it', async () => {
    for (let seed = 1; seed <= 30; seed += 1) {
      const { disk } = await newMember(seed);
      const spare = disk.files.get(segmentName(2)) ?? expect.unreachable();
      disk.tamper(segmentName(2), spare.fill('remains', 512, 1_024));
      // Without room for a new spare, no later sync of the folder makes the removal of the torn segment durable.
      disk.capacity = 0;
      const log = await reopen(disk.mount());
      const cut = Promise.withResolvers<void>();
      disk.onStep = (step) => step === 'sync' && (disk.cutPower(), cut.resolve());
      void log.append({ entries: [entryAt(1, 1, 3_000)] });
      await cut.promise;
      expect((await contentOf(disk.mount())).entries.length).toBeLessThanOrEqual(1);
    }
  });

  it('can be created again if its creation was interrupted', async () => {
    for (let step = 1, wasInterrupted = true; wasInterrupted; step += 1) {
      const { disk } = await newMember(step);
      const cut = Promise.withResolvers<true>();
      let steps = 0;
      disk.onStep = () => {
        steps += 1;
        if (steps !== step) return;
        disk.cutPower();
        cut.resolve(true);
      };
      wasInterrupted = await Promise.race([cut.promise, openEmpty(disk.mount(), 8n).then(() => false)]);
      disk.cutPower();
      await openEmpty(disk.mount(), 9n);
      disk.cutPower();
      expect(await contentOf(disk.mount())).toEqual(EMPTY);
    }
  });
});
