/** Damages the files of a log whose writer was killed. A start must refuse them, or read everything. */
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import { MARK_NAME } from '../../../../server/storage/log/log-mark.ts';
import { readLog } from '../../../../server/storage/log/read-log.ts';
import { SECTOR_BYTES, SEGMENT_HEADER_BYTES, segmentName } from '../../../../server/storage/log/segment-format.ts';
import { StorageCorruptionError } from '../../../../server/storage/storage-errors.ts';
import { firstSeed, runs } from '../../../harness/seed.ts';
import { appendDrawn, contentOf, describeContent, entryAt, openEmpty } from './log-model.ts';
import { VirtualFolder } from './virtual-folder.ts';

/** Returns a log of one entry per record, in three used segments and a spare one. */
async function killedLog(logId = 7n, count = 17) {
  const disk = new VirtualFolder(seededRandom(1));
  const log = await openEmpty(disk.mount(), logId);
  for (let index = 1; index <= count; index += 1) await log.append({ entries: [entryAt(index, 1, 500)] });
  await expect.poll(() => log.bytes).toBe(disk.bytes - (disk.files.get(MARK_NAME)?.length ?? 0));
  disk.kill();
  const { files } = await readLog(disk.mount());
  const file = (number: number) => disk.files.get(segmentName(number)) ?? expect.unreachable();
  return { disk, file, files };
}

function flipped(content: Buffer, at: number, bit = 0): Buffer {
  const copy = Buffer.from(content);
  copy.writeUInt8(copy.readUInt8(at) ^ (1 << bit), at);
  return copy;
}

const expectRefusal = (disk: VirtualFolder, message: string | RegExp) =>
  expect(readLog(disk.mount())).rejects.toSatisfy(
    (error: Error) => error instanceof StorageCorruptionError && error.message.match(message) !== null,
  );

describe.each(['with', 'without'])('a log %s its sync mark', (variant) => {
  async function damagedLog() {
    const log = await killedLog();
    if (variant === 'without') log.disk.tamper(MARK_NAME, undefined);
    return log;
  }

  it('is refused for a flipped bit in any byte of any record, including the last', { tags: 'expensive' }, async () => {
    const { disk, file, files } = await damagedLog();
    expect(files.active.number).toBe(3);
    for (const number of [1, 2, 3]) {
      const content = file(number);
      const end = content.findLastIndex((byte) => byte !== 0) + 1;
      for (let at = 0; at < end; at += 1) {
        disk.tamper(segmentName(number), flipped(content, at, at % 8));
        await expectRefusal(disk, segmentName(number));
      }
      disk.tamper(segmentName(number), content);
    }
  });

  it.each([1, 2, 3])('is refused if segment %d is missing, empty or cut', async (number) => {
    const { disk, file } = await damagedLog();
    const content = file(number);
    for (const damaged of [undefined, Buffer.alloc(0), content.subarray(0, 2_048), content.subarray(0, -1)]) {
      disk.tamper(segmentName(number), damaged);
      await expectRefusal(disk, segmentName(number));
    }
  });

  it('is refused for a zeroed sector that a record follows', async () => {
    const { disk, file, files } = await damagedLog();
    for (const number of [1, 2, 3]) {
      const content = file(number);
      const end = number === 3 ? files.tail.at - SECTOR_BYTES : content.findLastIndex((byte) => byte !== 0);
      for (let at = 0; at < end; at += SECTOR_BYTES) {
        disk.tamper(segmentName(number), Buffer.from(content).fill(0, at, at + SECTOR_BYTES));
        await expectRefusal(disk, segmentName(number));
      }
      disk.tamper(segmentName(number), content);
    }
  });

  it('is refused if a segment before the last is an older copy of itself', async () => {
    const { disk } = await damagedLog();
    disk.tamper(segmentName(2), (await killedLog(7n, 10)).file(2));
    await expectRefusal(disk, /0002.seg is corrupt: its records from byte \d+ on are damaged or missing/);
  });

  it('is refused if a segment comes from another log, or has the name of another segment', async () => {
    const { disk, file } = await damagedLog();
    disk.tamper(segmentName(2), (await killedLog(8n)).file(2));
    await expectRefusal(disk, 'belong to different logs');
    disk.tamper(segmentName(2), file(1));
    await expectRefusal(disk, 'has the content of');
  });
});

describe('the sync mark', () => {
  it('reveals the loss of the last record, which otherwise looks like a torn write', async () => {
    const { disk, file, files } = await killedLog();
    disk.tamper(segmentName(3), file(3).fill(0, files.tail.at));
    await expectRefusal(disk, /the log ends with record 17, .* but 18 records were synced/);
    disk.tamper(MARK_NAME, undefined);
    expect((await contentOf(disk.mount())).entries).toHaveLength(16);
  });

  it('reveals the loss of the newest segments', async () => {
    const { disk } = await killedLog();
    for (const number of [3, 4]) disk.tamper(segmentName(number), undefined);
    await expectRefusal(disk, 'records were synced');
  });

  it('is refused if it comes from another log', async () => {
    const { disk } = await killedLog();
    disk.tamper(MARK_NAME, (await killedLog(8n)).disk.files.get(MARK_NAME));
    await expectRefusal(disk, 'belong to different logs');
  });
});

it('a value that contains the frames of its own segment does not make a torn write look like corruption', async () => {
  const disk = new VirtualFolder(seededRandom(1));
  const log = await openEmpty(disk.mount());
  const { end } = (await readLog(disk.mount())).files.active;
  const frame = disk.files.get(segmentName(1))?.subarray(SEGMENT_HEADER_BYTES, end) ?? expect.unreachable();
  const mark = disk.files.get(MARK_NAME);
  // One more byte before each copy puts the frame at every alignment.
  const data = Buffer.alloc(3_000, Buffer.concat([Buffer.of(1), frame]));
  await log.append({ entries: [{ index: 1, term: 1, kind: 'normal', data }] });
  disk.kill();
  disk.tamper(MARK_NAME, mark);
  disk.tamper(segmentName(1), disk.files.get(segmentName(1))?.fill(0, end, SECTOR_BYTES));
  expect((await contentOf(disk.mount())).entries).toEqual([]);
});

it('random damage to one file never loses data silently', { tags: 'expensive' }, async () => {
  const outcomes = { refused: 0, harmless: 0 };
  for (let seed = firstSeed(); seed < firstSeed() + runs({ always: 1_000, nightly: 50_000 }); seed += 1) {
    const random = seededRandom(seed);
    const disk = new VirtualFolder(random);
    const written = await appendDrawn(await openEmpty(disk.mount()), random, 30);
    disk.kill();
    const [name, content] = [...disk.files][random.below(disk.files.size)] ?? expect.unreachable();
    const at = random.below(content.length);
    const end = Math.min(content.length, at + 1 + random.below(2_000));
    const damages = [
      undefined,
      content.subarray(0, at),
      flipped(content, at, random.below(8)),
      Buffer.from(content).fill(0, at, end),
      Buffer.from(content).fill('garbage', at, end),
    ];
    disk.tamper(name, damages[random.below(damages.length)]);
    const found = await contentOf(disk.mount()).catch((error: unknown) => {
      if (!(error instanceof StorageCorruptionError)) throw error;
    });
    outcomes[found === undefined ? 'refused' : 'harmless'] += 1;
    if (found !== undefined) expect(describeContent(found), `seed ${seed}`).toBe(describeContent(written));
  }
  expect(Math.min(outcomes.refused, outcomes.harmless)).toBeGreaterThan(100);
});
