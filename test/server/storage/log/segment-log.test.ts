import { describe, expect, it } from 'vitest';
import * as logProto from '../../../../proto/gen/quorate/internal/log.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { sizeRecord } from '../../../../server/storage/log/log-record.ts';
import { FRAME_HEADER_BYTES } from '../../../../server/storage/log/segment-format.ts';
import {
  appendDrawn,
  contentOf,
  EMPTY,
  entryAt,
  openEmpty,
  reopen,
  SMALL_SEGMENT_BYTES as SEGMENT_BYTES,
} from './log-model.ts';
import { type Step, systemError, VirtualFolder } from './virtual-folder.ts';

/** The virtual folder uses only microtasks, so the background tasks have ended afterwards. */
const settle = () => new Promise(setImmediate);
const committed = (commit: number) => ({ ...EMPTY.hardState, commit });
const startAt = (index: number) => ({ ...EMPTY.metadata, logStart: { ...EMPTY.metadata.logStart, index, term: 1 } });

async function start() {
  const disk = new VirtualFolder(seededRandom(1));
  const log = await openEmpty(disk.mount());
  await settle();
  const steps: Step[] = [];
  disk.onStep = (step) => void steps.push(step);
  const appendUpTo = async (first: number, last: number) => {
    for (let index = first; index <= last; index += 1) {
      await log.append({ entries: [entryAt(index, 1, 900)], hardState: committed(index) });
      await settle();
    }
  };
  return { disk, log, steps, appendUpTo };
}

describe('SegmentLog', () => {
  it('stores appends, overwrites, votes, trims and snapshots, and continues after each restart', async () => {
    const [random, disk] = [seededRandom(3), new VirtualFolder(seededRandom(4))];
    let [log, content] = [await openEmpty(disk.mount()), EMPTY];
    for (let restart = 0; restart < 10; restart += 1) {
      content = await appendDrawn(log, random, 20, content);
      await log.close();
      expect(disk.openFiles).toBe(0);
      expect(await contentOf(disk.mount())).toEqual(content);
      log = await reopen(disk.mount());
    }
  });

  it('waits for one sync per batch, also when the batch starts a segment', async () => {
    const { disk, log, steps } = await start();
    for (let index = 1; index <= 10; index += 1) {
      steps.length = 0;
      await log.append({ entries: [entryAt(index, 1, 900)] });
      expect(steps.slice(0, 4)).toEqual(['write', 'write', 'sync', 'mark']);
      await settle();
    }
    expect(disk.files.size).toBeGreaterThan(4);
  });

  it('stores a higher commit index without a sync, and keeps it through a kill', async () => {
    const { disk, log, steps } = await start();
    await log.append({ entries: [entryAt(1), entryAt(2)] });
    steps.length = 0;
    await log.append({ hardState: committed(2) });
    expect(steps).toEqual(['write']);
    disk.kill();
    expect((await contentOf(disk.mount())).hardState.commit).toBe(2);
  });

  it('keeps the commit index through a power cut once it is closed', async () => {
    const { disk } = await start();
    for (let index = 1; index <= 20; index += 1) {
      disk.kill();
      const log = await reopen(disk.mount());
      await log.append({ entries: [entryAt(index)] });
      await log.append({ hardState: committed(index) });
      await log.close();
      disk.cutPower();
      expect((await contentOf(disk.mount())).hardState.commit).toBe(index);
    }
  });

  it('finishes the append in flight when it closes, and rejects the next one', async () => {
    const { disk, log } = await start();
    const appending = (async () => {
      for (let index = 1; ; index += 1) await log.append({ entries: [entryAt(index, 1, 3_000)] });
    })();
    await Promise.all([log.close(), expect(appending).rejects.toMatchObject({ code: 'CLOSED' })]);
    expect(disk.openFiles).toBe(0);
    expect((await contentOf(disk.mount())).entries).toHaveLength(1);
  });

  it('leaves the files of other programs alone', async () => {
    const { disk, log } = await start();
    await log.close();
    const others = ['LOCK', '0000000000000001.seg.bak'];
    for (const name of others) disk.tamper(name, Buffer.from('kept'));
    await openEmpty(disk.mount());
    expect([...disk.files.keys()]).toEqual(expect.arrayContaining(others));
  });

  it.each([
    { failing: 'create', code: 'EMFILE' },
    { failing: 'remove', code: 'EBUSY' },
  ])('continues after one $code in the background, and leaks no segment', async ({ failing, code }) => {
    const { disk, log, appendUpTo } = await start();
    let failures = 0;
    disk.onStep = (step) => {
      if (step === failing && (failures += 1) === 1) throw systemError(code);
    };
    for (let index = 1; index <= 20; index += 1) {
      await appendUpTo(index, index);
      await log.append({ metadata: startAt(index) });
    }
    await settle();
    expect(failures).toBeGreaterThan(1);
    expect(disk.bytes).toBeLessThan(3 * SEGMENT_BYTES);
  });

  it('deletes the segments of trimmed entries, and keeps the vote and the metadata that they held', async () => {
    const { disk, log } = await start();
    const hardState = { term: 5, vote: 2n, commit: 0 };
    await log.append({ hardState, metadata: { ...EMPTY.metadata, boot: 9 } });
    for (let index = 1; index <= 40; index += 1) await log.append({ entries: [entryAt(index, 1, 900)] });
    expect(log.bytes).toBeGreaterThan(10 * SEGMENT_BYTES);
    await log.append({ metadata: { ...startAt(39), boot: 9 }, hardState: { ...hardState, commit: 39 } });
    await settle();
    expect(log.bytes).toBeLessThanOrEqual(3 * SEGMENT_BYTES);
    expect(disk.bytes - log.bytes).toBeLessThan(100);
    expect(await contentOf(disk.mount())).toMatchObject({
      metadata: { boot: 9, logStart: { index: 39 } },
      hardState: { term: 5, vote: 2n },
      entries: [{ index: 40 }],
    });
  });

  it('does not grow with votes alone', async () => {
    const { log } = await start();
    for (let term = 2; term < 1_000; term += 1) await log.append({ hardState: { term, vote: 1n, commit: 0 } });
    expect(log.bytes).toBeLessThanOrEqual(2 * SEGMENT_BYTES);
  });

  it('has no file that a cleanup of *.log would match', async () => {
    const { disk, appendUpTo } = await start();
    await appendUpTo(1, 5);
    expect([...disk.files.keys()].toSorted()).toEqual([
      '0000000000000001.seg',
      '0000000000000002.seg',
      '0000000000000003.seg',
      'synced',
    ]);
  });

  it.each([
    { batch: { entries: [entryAt(5)] }, message: 'leave a gap' },
    { batch: { entries: [entryAt(2)] }, message: 'replace committed entries' },
    { batch: { entries: [entryAt(4), entryAt(6)] }, message: 'wrong index or term' },
    { batch: { entries: [entryAt(4, 2)] }, message: 'wrong index or term' },
    { batch: { hardState: committed(4) }, message: 'commit beyond the end' },
    { batch: { hardState: committed(1) }, message: 'commit index must not decrease' },
    { batch: { hardState: { term: 0, vote: 0n, commit: 2 } }, message: 'term must not decrease' },
    { batch: { metadata: startAt(4) }, message: 'trim beyond the end' },
    { batch: { metadata: startAt(1), discardsEntries: true }, message: 'replace committed entries' },
  ])('throws "$message" for an invalid batch, and writes nothing', async ({ batch, message }) => {
    const { log, steps } = await start();
    await log.append({ entries: [1, 2, 3].map((index) => entryAt(index)), hardState: committed(2) });
    steps.length = 0;
    expect(() => log.append(batch)).toThrow(message);
    expect(steps).toEqual([]);
  });

  it.each(['write', 'sync', 'mark'])('rejects all appends after a failed %s, without a retry', async (failing) => {
    const { disk, log, steps } = await start();
    disk.onStep = (step) => {
      if (step === failing) throw systemError('EIO');
    };
    await expect(log.append({ entries: [entryAt(1)] })).rejects.toMatchObject({ code: 'IO' });
    disk.onStep = (step) => void steps.push(step);
    await expect(log.append({ entries: [entryAt(1)] })).rejects.toMatchObject({ code: 'IO' });
    expect(steps).toEqual([]);
  });

  it('rejects the next append after a failed sync in the background', async () => {
    const { disk, log, appendUpTo } = await start();
    disk.onStep = (step) => {
      if (step === 'sync folder') throw systemError('EIO');
    };
    await expect(appendUpTo(1, 7)).rejects.toMatchObject({ code: 'IO' });
    await log.close();
    expect(disk.openFiles).toBe(0);
  });
});

describe('SegmentLog on a full disk', () => {
  it('rejects entries with NO_SPACE when its segments are full, and accepts them again after a trim', async () => {
    const { disk, log } = await start();
    disk.capacity = disk.bytes + 1_000;
    let stored = 0;
    const fill = async () => {
      for (; ; stored += 1) await log.append({ entries: [entryAt(stored + 1, 1, 1)] });
    };
    await expect(fill()).rejects.toMatchObject({ code: 'NO_SPACE' });
    expect(disk.capacity - disk.bytes).toBe(1_000);
    disk.kill();
    const restarted = await reopen(disk.mount());
    expect((await contentOf(disk.mount())).entries).toHaveLength(stored);
    await restarted.append({ metadata: startAt(stored), hardState: committed(stored) });
    await restarted.append({ entries: [entryAt(stored + 1, 1, 900)] });
  });

  it('keeps its spare segment through a restart', async () => {
    const { disk } = await start();
    disk.kill();
    disk.capacity = 0;
    const log = await reopen(disk.mount());
    for (const index of [1, 2]) await log.append({ entries: [entryAt(index, 1, 3_000)] });
    expect((await contentOf(disk.mount())).entries).toHaveLength(2);
  });

  it('continues in the space that a trim frees', async () => {
    const { disk, log, appendUpTo } = await start();
    disk.capacity = disk.bytes;
    for (let index = 1; index <= 40; index += 1) {
      await appendUpTo(index, index);
      await log.append({ metadata: startAt(index) });
    }
    expect((await contentOf(disk.mount())).metadata.logStart.index).toBe(40);
  });
});

it('encodes a record as the generated code does', () => {
  const checkpoint = { metadata: startAt(3), firstSegment: 2 };
  const entries = [entryAt(4, 1, 1), entryAt(5, 1, 70_000)];
  const frame = sizeRecord({ sequence: 2 ** 40, hardState: committed(3), lastIndex: 5, entries, checkpoint }).encode();
  const payload = frame.subarray(FRAME_HEADER_BYTES, FRAME_HEADER_BYTES + frame.readUInt32BE(0));
  const decoded = logProto.LogRecord.decode(payload);
  expect(decoded.entries).toHaveLength(2);
  expect(payload.equals(logProto.LogRecord.encode(decoded).finish())).toBe(true);
});
