import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import type { Engine, EngineOp } from '../../../../server/storage/engine/engine.ts';
import { EngineError } from '../../../../server/storage/engine/engine.ts';
import { metaPut } from '../../../../server/storage/codec/record-ops.ts';
import { drive } from '../../../../testing/virtual/event-loop.ts';
import { Entries } from '../checks/entries.ts';
import { SimProcess } from '../../../../testing/virtual/process.ts';
import { type CutKind, type DiskBehavior, type WriteMoment } from '../../../../testing/virtual/disk.ts';
import { SimDisk } from './sim-disk.ts';
import { simEngine } from '../../../../testing/virtual/engine.ts';
import { VirtualTime } from '../../../../testing/virtual/time.ts';

interface Fixture {
  readonly time: VirtualTime;
  readonly disk: SimDisk;
  readonly behavior: { -readonly [K in keyof DiskBehavior]: DiskBehavior[K] };
  process: SimProcess;
  engine: Engine;
}

const put = (name: string, value: string): EngineOp => metaPut(Buffer.from(`m${name}`), Buffer.from(value));

async function fixture(): Promise<Fixture> {
  const time = new VirtualTime();
  const behavior = {
    writeMs: () => 1,
    syncMs: () => 10,
    readMs: () => 1,
    writeError: (): EngineError | undefined => undefined,
    syncError: (): EngineError | undefined => undefined,
    reached: (): void => undefined,
    readOvertaken: (): void => undefined,
  };
  const report = (): void => undefined;
  const events = { synced: report, cut: report, mix: report };
  const disk = new SimDisk(time, behavior, events, new Entries(report));
  const process = newProcess(time);
  const made = { time, disk, behavior, process, engine: simEngine(disk, process) };
  await runFor(made, made.engine.open());
  return made;
}

function newProcess(time: VirtualTime): SimProcess {
  return new SimProcess(time, { ran: () => undefined }, { rate: 1000, start: 0 });
}

/** Runs the simulation until `work` settles or `maxMs` has passed. */
async function runFor(made: Fixture, work: Promise<unknown>, maxMs = 1000): Promise<'settled' | 'open'> {
  let isOver = false;
  let state: 'settled' | 'open' = 'open';
  const settled = (): void => {
    state = 'settled';
    isOver = true;
  };
  work.then(settled, settled);
  made.time.after(maxMs, () => {
    isOver = true;
  });
  await drive(() => {
    if (!isOver) made.time.take()?.();
    return !isOver;
  });
  return state;
}

async function write(made: Fixture, name: string, value: string, sync: boolean): Promise<void> {
  const work = made.engine.write([put(name, value)], { sync });
  await runFor(made, work);
  await work;
}

/** Cuts the power and reopens the engine. Returns the number of lost blocks. */
async function cut(made: Fixture, kind: CutKind, seed = 1): Promise<number> {
  made.process.end();
  const lost = made.disk.cut(seededRandom(seed), kind);
  made.process = newProcess(made.time);
  made.engine = simEngine(made.disk, made.process);
  await runFor(made, made.engine.open());
  return lost;
}

async function values(made: Fixture, ...names: readonly string[]): Promise<string> {
  const work = made.engine.getMany(names.map((name) => Buffer.from(`m${name}`)));
  await runFor(made, work);
  return (await work).map((record) => record?.subarray(4).toString() ?? '-').join('');
}

/** Writes one unsynced block per name directly to the disk, bypassing the engine's write queue. */
async function blocks(made: Fixture, ...all: readonly string[]): Promise<void> {
  for (const name of all) await runFor(made, made.disk.write(made.process, [[put(name, name)]], false));
}

describe('a power loss on the simulated disk', () => {
  it('keeps every write up to the last sync', async () => {
    const made = await fixture();
    await write(made, 'a', '1', true);
    await blocks(made, 'b', 'c');
    await write(made, 'd', '4', true);
    await blocks(made, 'e');
    expect(made.disk.unsyncedBlocks).toBe(1);
    expect(await cut(made, 'none')).toBe(1);
    expect(await values(made, 'a', 'b', 'c', 'd', 'e')).toBe('1bc4-');
  });

  it.each<{ kind: CutKind; left: RegExp }>([
    { kind: 'none', left: /^----$/ },
    { kind: 'all', left: /^abcd$/ },
    { kind: 'first', left: /^a?b?c?d?-*$/ },
    { kind: 'last', left: /^-*a?b?c?d?$/ },
  ])('keeps none, all, the first or the last of the unsynced blocks, as configured: $kind', async ({ kind, left }) => {
    for (let seed = 1; seed <= 10; seed += 1) {
      const made = await fixture();
      await blocks(made, 'a', 'b', 'c', 'd');
      await cut(made, kind, seed);
      expect(await values(made, 'a', 'b', 'c', 'd')).toMatch(left);
    }
  });

  it('may lose an early block and keep a later one', async () => {
    const seen = new Set<string>();
    for (let seed = 1; seed <= 40; seed += 1) {
      const made = await fixture();
      await blocks(made, 'a', 'b');
      await cut(made, 'some', seed);
      seen.add(await values(made, 'a', 'b'));
    }
    expect([...seen].sort()).toEqual(['--', '-b', 'a-', 'ab']);
  });

  it('restores the previous value of a key whose unsynced write is lost', async () => {
    const made = await fixture();
    await write(made, 'a', '1', true);
    await runFor(made, made.disk.write(made.process, [[put('a', '2'), put('a', '3'), put('b', '3')]], false));
    expect(await values(made, 'a', 'b')).toBe('33');
    await cut(made, 'none');
    expect(await values(made, 'a', 'b')).toBe('1-');
  });

  it('keeps a prefix of the writes made through the engine, including all synced ones', async () => {
    for (let seed = 1; seed <= 60; seed += 1) {
      const made = await fixture();
      const moments: WriteMoment[] = ['beforeWrite', 'beforeSync', 'afterSync'];
      const moment = moments[seed % 3];
      let left = seed % 11;
      made.behavior.reached = (now) => {
        if (now !== moment) return;
        left -= 1;
        if (left < 0) made.process.end();
      };
      const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
      let promised = 0;
      for (const [place, name] of names.entries()) {
        const sync = place % 3 === 2;
        const written = made.engine.write([put(name, name)], { sync }).then(() => {
          if (sync) promised = place + 1;
        });
        await runFor(made, written, 50);
      }
      await cut(made, 'some', seed);
      const kept = await values(made, ...names);
      expect('abcdefgh'.startsWith(kept.replaceAll('-', ''))).toBe(true);
      expect(kept.replaceAll('-', '').length).toBeGreaterThanOrEqual(promised);
    }
  });

  it('never loses data that survived an earlier power loss', async () => {
    const made = await fixture();
    await blocks(made, 'a');
    await cut(made, 'all');
    await cut(made, 'none');
    expect(await values(made, 'a')).toBe('a');
  });
});

describe('a process that exits on the simulated disk', () => {
  it('gets no more callbacks, and its pending writes never take effect', async () => {
    const made = await fixture();
    const work = made.engine.write([put('a', '1')], { sync: true });
    made.process.end();
    expect(await runFor(made, work)).toBe('open');
    expect(made.disk.unsyncedBlocks).toBe(0);
  });

  it('keeps its unsynced writes if the power stays on', async () => {
    const made = await fixture();
    await blocks(made, 'a');
    await made.engine.close();
    made.process = newProcess(made.time);
    made.engine = simEngine(made.disk, made.process);
    await runFor(made, made.engine.open());
    expect(await values(made, 'a')).toBe('a');
  });

  it('holds the database lock while it is still running, so another process fails to open it with LOCKED', async () => {
    const made = await fixture();
    const second = simEngine(made.disk, newProcess(made.time)).open();
    await runFor(
      made,
      second.catch(() => undefined),
    );
    await expect(second).rejects.toThrow(expect.objectContaining({ code: 'LOCKED' }));
  });
});

describe('an I/O error on the simulated disk', () => {
  it('during a write leaves the data unchanged', async () => {
    const made = await fixture();
    made.behavior.writeError = () => new EngineError('NO_SPACE', 'full');
    await expect(write(made, 'a', '1', true)).rejects.toThrow(expect.objectContaining({ code: 'NO_SPACE' }));
    expect(await values(made, 'a')).toBe('-');
    expect(made.disk.hasFailed).toBe(true);
  });

  it('during a sync leaves the write volatile, even after a later successful sync', async () => {
    const made = await fixture();
    let errors = 1;
    made.behavior.syncError = () => {
      errors -= 1;
      return errors === 0 ? new EngineError('IO', 'broken') : undefined;
    };
    // Write directly to the disk, because the engine refuses all writes after a failure.
    const first = made.disk.write(made.process, [[put('a', '1')]], true);
    await runFor(
      made,
      first.catch(() => undefined),
    );
    await expect(first).rejects.toThrow('broken');
    await runFor(made, made.disk.write(made.process, [[put('b', '2')]], true));
    expect(await values(made, 'a', 'b')).toBe('12');
    await cut(made, 'none');
    expect(await values(made, 'a', 'b')).toBe('-2');
  });
});

describe('reads from the simulated disk', () => {
  it('may complete out of order', async () => {
    const made = await fixture();
    const delays = [20, 1];
    let overtaken = 0;
    made.behavior.readMs = () => delays.shift() ?? 1;
    made.behavior.readOvertaken = () => {
      overtaken += 1;
    };
    const order: number[] = [];
    const reads = [1, 2].map((number) => made.engine.get(Buffer.from('ma')).then(() => order.push(number)));
    await runFor(made, Promise.all(reads));
    expect(order).toEqual([2, 1]);
    expect(overtaken).toBe(1);
  });

  it('through an iterator see a snapshot from its creation', async () => {
    const made = await fixture();
    await write(made, 'a', '1', true);
    const iterator = made.engine.iterate({ gte: Buffer.from('m'), lt: Buffer.from('n') });
    await write(made, 'b', '2', true);
    expect(made.disk.openIterators).toBe(1);
    const work = iterator.next(10);
    await runFor(made, work);
    expect((await work).map(([key]) => key.toString())).toEqual(['ma']);
    await iterator.close();
    expect(made.disk.openIterators).toBe(0);
  });
});
