/** Tests how an open log finds damaged files and replaces them, and how it creates a segment for an oversize record. */
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import type { LogFolder } from '../../../../server/storage/log/log-folder.ts';
import { MARK_NAME } from '../../../../server/storage/log/log-mark.ts';
import { readLog } from '../../../../server/storage/log/read-log.ts';
import { SEGMENT_HEADER_BYTES, segmentName } from '../../../../server/storage/log/segment-format.ts';
import type { SegmentLog } from '../../../../server/storage/log/segment-log.ts';
import { type Content, contentAfter, contentOf, describeContent, EMPTY, entryAt } from './log-model.ts';
import { openEmpty, reopen, SMALL_SEGMENT_BYTES } from './log-model.ts';
import { systemError, VirtualFolder } from './virtual-folder.ts';

/** The virtual folder uses only microtasks, so the background tasks have ended afterwards. */
const settle = () => new Promise(setImmediate);
const noPause = async (): Promise<void> => undefined;
const startAt = (index: number) => ({ ...EMPTY.metadata, logStart: { ...EMPTY.metadata.logStart, index, term: 1 } });

const [FULL, ACTIVE, SPARE] = [segmentName(1), segmentName(3), segmentName(4)];
const ENTRIES = [1, 2, 3, 4, 5].map((index) => entryAt(index, 1, 1_500));
const WRITTEN: Content = { ...EMPTY, hardState: { term: 1, vote: 2n, commit: 3 }, entries: ENTRIES };
const REWRITTEN = contentAfter(WRITTEN, { metadata: startAt(3) });
const rewrite = (log: SegmentLog) => log.rewrite(REWRITTEN.metadata, REWRITTEN.entries);

/** Opens a log with two full segments, an active one and a spare. */
async function start(seed = 1, wrap = (folder: LogFolder) => folder) {
  const disk = new VirtualFolder(seededRandom(seed));
  const log = await openEmpty(wrap(disk.mount()));
  for (const entry of ENTRIES)
    await log.append({ entries: [entry], hardState: { ...WRITTEN.hardState, commit: Math.min(entry.index, 3) } });
  await settle();
  return { disk, log };
}

/** Ends `work` at each file operation. The log must then have the content from before or `after`, and accept appends. */
async function cutEachOperation(
  ending: string,
  after: Content,
  work: (log: SegmentLog) => Promise<void>,
): Promise<void> {
  const found = new Set<string>();
  for (let cutAt = 1, wasCut = true; wasCut; cutAt += 1) {
    const { disk, log } = await start(cutAt);
    const cut = Promise.withResolvers<void>();
    const end = () => (ending === 'power cut' ? disk.cutPower() : disk.kill());
    let operations = 0;
    let isAcknowledged = false;
    disk.onStep = () => {
      if ((operations += 1) !== cutAt) return;
      if (ending === 'EIO') throw systemError('EIO');
      end();
      cut.resolve();
    };
    const working = work(log).then(
      () => (isAcknowledged = operations < cutAt || ending === 'EIO'),
      (error: unknown) => expect(error).toMatchObject({ code: 'IO' }),
    );
    await Promise.race([cut.promise, working.then(settle)]);
    end();
    wasCut = operations >= cutAt;
    const content = await contentOf(disk.mount());
    expect((isAcknowledged ? [after] : [WRITTEN, after]).map(describeContent)).toContain(describeContent(content));
    found.add(describeContent(content));
    const batch = { entries: [entryAt(content.metadata.logStart.index + content.entries.length + 1, 1, 3_000)] };
    await (await reopen(disk.mount())).append(batch);
    disk.cutPower();
    expect(describeContent(await contentOf(disk.mount()))).toBe(describeContent(contentAfter(content, batch)));
  }
  expect(found.size).toBe(2);
}

const ENDINGS = ['kill', 'power cut', 'EIO'];

describe('SegmentLog.findDamage', () => {
  const cases = [FULL, ACTIVE, SPARE, MARK_NAME].flatMap((name) => [
    { name, fault: 'deleted', content: undefined },
    { name, fault: 'emptied', content: Buffer.alloc(0) },
  ]);

  it.each(cases)('reports the $fault file $name, until a rewrite has replaced it', async ({ name, content }) => {
    const { disk, log } = await start();
    expect(await log.findDamage()).toBeUndefined();
    disk.tamper(name, content);
    expect(await log.findDamage()).toContain(name);
    expect(log.damage).toContain(name);
    await rewrite(log);
    await settle();
    expect(await log.findDamage()).toBeUndefined();
    disk.cutPower();
    expect(await contentOf(disk.mount())).toEqual(REWRITTEN);
  });

  it('reports an active segment that was replaced with a copy', async () => {
    const { disk, log } = await start();
    disk.tamper(ACTIVE, disk.files.get(ACTIVE));
    expect(await log.findDamage()).toContain(ACTIVE);
  });

  it.each([
    { name: ACTIVE, bytes: 100 },
    { name: SPARE, bytes: 3_000 },
  ])('is not needed to notice an append to the deleted segment $name', async ({ name, bytes }) => {
    const { disk, log } = await start();
    disk.tamper(name, undefined);
    await log.append({ entries: [entryAt(6, 1, bytes)] });
    expect(log.damage).toContain(name);
  });

  it('does not report the segments that the log itself deletes or replaces meanwhile', async () => {
    const { log } = await start();
    for (let index = 6; index < 60; index += 1) {
      const hardState = { ...WRITTEN.hardState, commit: index - 1 };
      const entries = [entryAt(index, 1, index % 3 === 0 ? 5_000 : 1_500)];
      await Promise.all([
        log.findDamage(),
        log.scrub(noPause),
        log.append({ entries, hardState, metadata: startAt(index - 1) }),
      ]);
    }
    expect(log.damage).toBeUndefined();
  });
});

describe('SegmentLog.scrub', () => {
  it('pauses before each full segment, and accepts intact ones', async () => {
    const { log } = await start();
    let pauses = 0;
    await log.scrub(async () => void (pauses += 1));
    expect([pauses, log.damage]).toEqual([2, undefined]);
  });

  it.each<[string, (content: Buffer, other: Buffer) => Buffer]>([
    ['a flipped bit in its header', (content) => content.fill(content.readUInt8(10) ^ 1, 10, 11)],
    ['a flipped bit in an early record', (content) => content.fill(content.readUInt8(1_000) ^ 1, 1_000, 1_001)],
    ['a flipped bit in its last record', (content) => content.fill(content.readUInt8(3_000) ^ 1, 3_000, 3_001)],
    ['zeros instead of its records', (content) => content.fill(0, SEGMENT_HEADER_BYTES)],
    ['the content of another segment', (_, other) => other],
  ])('finds a full segment with %s', async (_, corrupt) => {
    const { disk, log } = await start();
    const { files } = disk;
    disk.tamper(
      FULL,
      corrupt(files.get(FULL) ?? expect.unreachable(), files.get(segmentName(2)) ?? expect.unreachable()),
    );
    expect(await log.findDamage()).toBeUndefined();
    await log.scrub(noPause);
    expect(log.damage).toContain(FULL);
  });

  it('does not take a failed read for corruption', async () => {
    const { disk, log } = await start();
    disk.onStep = () => {
      throw systemError('EMFILE');
    };
    await log.scrub(noPause);
    expect(log.damage).toBeUndefined();
  });
});

describe('SegmentLog.rewrite', () => {
  it('restores a log whose files were all deleted, and the log continues in the new files', async () => {
    const { disk, log } = await start();
    for (const name of disk.files.keys()) disk.tamper(name, undefined);
    await rewrite(log);
    const batch = { entries: [entryAt(6)] };
    await log.append(batch);
    await log.append({ hardState: { ...WRITTEN.hardState, commit: 6 } });
    await log.close();
    expect(disk.openFiles).toBe(0);
    disk.cutPower();
    expect(await contentOf(disk.mount())).toEqual({
      ...contentAfter(REWRITTEN, batch),
      hardState: { term: 1, vote: 2n, commit: 6 },
    });
  });

  it('deletes the old segments', async () => {
    const { disk, log } = await start();
    await rewrite(log);
    await settle();
    expect([...disk.files.keys()].toSorted()).toEqual([SPARE, segmentName(5), MARK_NAME]);
  });

  it('throws if entries are missing', async () => {
    const { log } = await start();
    expect(() => log.rewrite(startAt(2), REWRITTEN.entries)).toThrow('a rewrite would lose entries');
  });

  it('writes the mark and the next spare segment at the same time without mixing them up', async () => {
    const bothWritten = Promise.withResolvers<void>();
    let isRewriting = false;
    let writes = 0;
    // After the new segment, neither of the other two files is renamed before both are written.
    const { disk, log } = await start(1, (folder) => ({
      ...folder,
      async write(name, content) {
        await folder.write(name, content);
        if (!isRewriting || (writes += 1) === 1) return;
        if (writes === 3) bothWritten.resolve();
        await bothWritten.promise;
      },
    }));
    isRewriting = true;
    await rewrite(log);
    await settle();
    expect((await readLog(disk.mount())).files).toMatchObject({ hasMark: true, spare: { number: 5 } });
    expect(await log.findDamage()).toBeUndefined();
  });

  it.each(ENDINGS)('of intact files leaves the old log or the new one: %s at each operation', (ending) =>
    cutEachOperation(ending, REWRITTEN, rewrite),
  );
});

describe('a record that is larger than a segment', () => {
  const batch = { entries: [entryAt(6, 1, 3 * SMALL_SEGMENT_BYTES)] };

  it('replaces the spare with a segment that already holds the record, so that its bytes are written once', async () => {
    const written: number[] = [];
    const { disk, log } = await start(1, (folder) => ({
      ...folder,
      write: (name, content) => (written.push(content.length), folder.write(name, content)),
    }));
    const steps: string[] = [];
    disk.onStep = (step) => void steps.push(step);
    written.length = 0;
    await log.append(batch);
    expect(steps.slice(0, steps.indexOf('mark'))).toEqual(['create', 'sync', 'rename', 'sync folder', 'open']);
    await settle();
    expect(written).toEqual([disk.files.get(SPARE)?.length, SMALL_SEGMENT_BYTES]);
    expect(log.bytes).toBe(disk.bytes - (disk.files.get(MARK_NAME)?.length ?? 0));
    await log.close();
    expect(disk.openFiles).toBe(0);
  });

  it('leaves room for a trim in its segment on a full disk', async () => {
    const { disk, log } = await start();
    await log.append(batch);
    await settle();
    disk.capacity = 0;
    await log.append({ metadata: startAt(3) });
    expect((await readLog(disk.mount())).files.active.number).toBe(4);
  });

  it('is rejected with NO_SPACE on a full disk, and leaves no partial file', async () => {
    const { disk, log } = await start();
    const { bytes } = disk;
    disk.capacity = bytes + SMALL_SEGMENT_BYTES;
    await expect(log.append(batch)).rejects.toMatchObject({ code: 'NO_SPACE' });
    expect(disk.bytes).toBe(bytes);
    expect(await contentOf(disk.mount())).toEqual(WRITTEN);
  });

  it.each(ENDINGS)('is stored completely or not at all: %s at each operation', (ending) =>
    cutEachOperation(ending, contentAfter(WRITTEN, batch), (log) => log.append(batch)),
  );
});
