import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import { EngineError, type EngineOp } from '../../../../server/storage/engine/engine.ts';
import { SECTOR_BYTES } from '../../../../server/storage/log/segment-format.ts';
import { firstLog } from '../../../../server/storage/first-state.ts';
import { startLog, type StoreDisk } from '../../../../server/storage/store-disk.ts';
import type { DiskBehavior, WriteMoment } from '../../../../testing/virtual/device.ts';
import { type CutKind, VirtualDisk } from '../../../../testing/virtual/disk.ts';
import { drive } from '../../../../testing/virtual/event-loop.ts';
import { SimProcess } from '../../../../testing/virtual/process.ts';
import { VirtualTime } from '../../../../testing/virtual/time.ts';

const PENDING = Symbol('pending');
const SEEDS = Array.from({ length: 40 }, (_, place) => place + 1);

const put = (key: string, value: string): EngineOp => ({
  type: 'put',
  key: Buffer.from(key),
  value: Buffer.from(value),
});

/** Returns one sector for each character. */
const sectors = (text: string): Buffer => Buffer.from(text.replaceAll(/./g, (one) => one.repeat(SECTOR_BYTES)));

class Machine {
  readonly behavior: { -readonly [K in keyof DiskBehavior]: DiskBehavior[K] } = {
    writeMs: () => 1,
    syncMs: () => 10,
    readMs: () => 1,
    writeError: () => undefined,
    syncError: () => undefined,
    reached: () => undefined,
    readOvertaken: () => undefined,
  };
  readonly disk: VirtualDisk;
  process: SimProcess;
  store: StoreDisk;
  readonly #time = new VirtualTime();

  /** Returns a machine with an open engine, and a durable file `file` of four sectors. */
  static async start(seed = 2): Promise<Machine> {
    const machine = new Machine(seed);
    const { engine, logFolder } = machine.store;
    await machine.run(engine.open());
    await machine.run(logFolder.write('file', sectors('----')).then(() => logFolder.sync()));
    return machine;
  }

  private constructor(seed: number) {
    this.disk = new VirtualDisk({ time: this.#time, behavior: this.behavior, random: seededRandom(seed) });
    this.process = this.newProcess();
    this.store = this.disk.mount(this.process);
  }

  newProcess(): SimProcess {
    return new SimProcess(this.#time, { ran: () => undefined }, { rate: 1000, start: 0 });
  }

  /** Runs all events, and returns the result of `work`. */
  async run<T>(work: Promise<T>): Promise<T | typeof PENDING> {
    work.catch(() => undefined);
    await drive(() => {
      const event = this.#time.take();
      event?.();
      return event !== undefined;
    });
    return Promise.race([work, Promise.resolve(PENDING)]);
  }

  endAt(moment: WriteMoment): void {
    this.behavior.reached = (now) => (now === moment ? this.process.end() : undefined);
  }

  /** Kills the process, or cuts the power with `cut`, and opens the engine in a new process. */
  async restart(cut?: CutKind): Promise<void> {
    this.process.end();
    this.disk.crash(cut);
    this.behavior.reached = () => undefined;
    this.process = this.newProcess();
    this.store = this.disk.mount(this.process);
    await this.run(this.store.engine.open());
  }

  writeFile(text: string, sector = 0): Promise<unknown> {
    const opened = this.store.logFolder.openSynced('file');
    return this.run(opened.then((file) => file.write(sectors(text), sector * SECTOR_BYTES)));
  }

  /** The first character of each sector of the file. */
  get file(): string {
    const { cached } = this.disk.log.inode('file');
    return Buffer.from(cached.filter((_, at) => at % SECTOR_BYTES === 0)).toString();
  }

  /** Writes one batch for each character, which is its key and its value. */
  async putEach(keys: string): Promise<void> {
    for (const key of keys) await this.store.engine.write([put(key, key)]);
  }

  values(keys: string): string {
    return keys.replaceAll(/./g, (key) => this.disk.state.table.get(key)?.toString() ?? '-');
  }
}

/** Returns the different results of a scenario over many seeds, sorted. */
async function resultsOf(scenario: (machine: Machine) => Promise<string>): Promise<readonly string[]> {
  const results = new Set<string>();
  for (const seed of SEEDS) results.add(await scenario(await Machine.start(seed)));
  return [...results].sort();
}

describe('the log files of the simulated disk', () => {
  it('keep a synced write in a power cut', async () => {
    const machine = await Machine.start();
    await machine.writeFile('ab', 1);
    await machine.restart('none');
    expect(machine.file).toBe('-ab-');
  });

  it.each<[CutKind, readonly string[]]>([
    ['none', ['----']],
    ['all', ['ab--']],
    ['first', ['----', 'a---', 'ab--']],
    ['last', ['----', '-b--', 'ab--']],
    ['some', ['----', '-b--', 'a---', 'ab--']],
  ])('keep the unsynced sectors that a power cut of the kind %s selects', async (cut, expected) => {
    const results = await resultsOf(async (machine) => {
      machine.endAt('beforeSync');
      await machine.writeFile('ab');
      await machine.restart(cut);
      return machine.file;
    });
    expect(results).toEqual(expected);
  });

  it('keep an unsynced write in a kill, and can still lose it in a later power cut', async () => {
    const machine = await Machine.start();
    machine.endAt('beforeSync');
    await machine.writeFile('a');
    await machine.restart();
    expect(machine.file).toBe('a---');
    await machine.restart('none');
    expect(machine.file).toBe('----');
  });

  it('never lose a write that has survived a power cut', async () => {
    const machine = await Machine.start();
    machine.endAt('beforeSync');
    await machine.writeFile('a');
    await machine.restart('all');
    await machine.restart('none');
    expect(machine.file).toBe('a---');
  });

  it('lose the changes of names after the last sync of the folder', async () => {
    const machine = await Machine.start();
    const { logFolder } = machine.store;
    await machine.run(logFolder.write('new', sectors('a')).then(() => logFolder.rename('file', 'renamed')));
    expect(machine.disk.log.names).toEqual(['new', 'renamed']);
    await machine.restart('none');
    expect(machine.disk.log.names).toEqual(['file']);
  });

  it('do not change through a write whose process ends first', async () => {
    const machine = await Machine.start();
    machine.endAt('beforeWrite');
    expect(await machine.writeFile('a')).toBe(PENDING);
    expect(machine.file).toBe('----');
  });

  it('do not change through a write that fails', async () => {
    const machine = await Machine.start();
    machine.behavior.writeError = () => new EngineError('IO', 'broken');
    await expect(machine.writeFile('a')).rejects.toThrow('broken');
    expect([machine.file, machine.disk.device.errors.length]).toEqual(['----', 1]);
  });

  it('keep a write volatile whose sync failed, even after a later successful sync', async () => {
    const machine = await Machine.start();
    const errors = [new EngineError('IO', 'broken')];
    machine.behavior.syncError = () => errors.pop();
    await expect(machine.writeFile('a')).rejects.toThrow('broken');
    await machine.writeFile('b', 1);
    expect(machine.file).toBe('ab--');
    await machine.restart('none');
    expect(machine.file).toBe('-b--');
  });

  it('can be overwritten but not created on a full disk', async () => {
    const machine = await Machine.start();
    machine.behavior.writeError = (needsSpace) => (needsSpace ? new EngineError('NO_SPACE', 'full') : undefined);
    await machine.writeFile('a');
    expect(machine.file).toBe('a---');
    const created = machine.run(machine.store.logFolder.write('new', sectors('a')));
    await expect(created).rejects.toMatchObject({ code: 'ENOSPC' });
  });

  it('make the creation of a log reject with NO_SPACE on a full disk', async () => {
    const machine = await Machine.start();
    machine.behavior.writeError = (needsSpace) => (needsSpace ? new EngineError('NO_SPACE', 'full') : undefined);
    const applied = { index: 0, term: 0, conf: { voters: [1n], learners: [] }, revision: 1, level: 0 };
    const created = machine.run(startLog(machine.store, firstLog({ clusterId: 1n, memberId: 1n }, applied)));
    await expect(created).rejects.toMatchObject({ name: 'EngineError', code: 'NO_SPACE' });
  });
});

describe('the engine of the simulated disk', () => {
  it.each([undefined, 'all'] as const)('keeps the flushed batches and a prefix of the others: cut %s', async (cut) => {
    const results = await resultsOf(async (machine) => {
      await machine.putEach('a');
      const flushed = machine.store.engine.flush();
      await machine.putEach('bc');
      await machine.run(flushed);
      expect(machine.values('abc')).toBe('abc');
      await machine.restart(cut);
      return machine.values('abc');
    });
    expect(results).toEqual(['a--', 'ab-', 'abc']);
  });

  it('restores the previous values of a lost batch', async () => {
    const results = await resultsOf(async (machine) => {
      await machine.putEach('a');
      await machine.run(machine.store.engine.flush());
      await machine.store.engine.write([put('a', '2'), put('a', '3'), put('b', '3')]);
      await machine.restart();
      return machine.values('ab');
    });
    expect(results).toEqual(['33', 'a-']);
  });

  it('sometimes flushes by itself', async () => {
    const machine = await Machine.start();
    await machine.putEach('a'.repeat(500));
    expect(machine.disk.state.unflushedBatches).toBeLessThan(500);
  });

  it('flushes when it is closed', async () => {
    const results = await resultsOf(async (machine) => {
      await machine.putEach('ab');
      await machine.run(machine.store.engine.close());
      await machine.restart('none');
      return machine.values('ab');
    });
    expect(results).toEqual(['ab']);
  });

  it('leaves the batches volatile if a flush fails', async () => {
    const machine = await Machine.start();
    await machine.putEach('a');
    machine.behavior.syncError = () => new EngineError('IO', 'broken');
    await expect(machine.run(machine.store.engine.flush())).rejects.toThrow('broken');
    expect(machine.disk.state.unflushedBatches).toBe(1);
  });

  it('ignores the writes of a process that has ended', async () => {
    const machine = await Machine.start();
    machine.process.end();
    expect(await machine.run(machine.putEach('a'))).toBe(PENDING);
    expect(machine.values('a')).toBe('-');
  });

  it('rejects a second process with LOCKED', async () => {
    const machine = await Machine.start();
    const second = machine.disk.mount(machine.newProcess()).engine.open();
    await expect(machine.run(second)).rejects.toMatchObject({ code: 'LOCKED' });
  });

  it('may complete reads out of order', async () => {
    const machine = await Machine.start();
    const delays = [20, 1];
    let overtaken = 0;
    machine.behavior.readMs = () => delays.shift() ?? 1;
    machine.behavior.readOvertaken = () => {
      overtaken += 1;
    };
    const order: number[] = [];
    const reads = [1, 2].map((number) => machine.store.engine.get(Buffer.from('a')).then(() => order.push(number)));
    await machine.run(Promise.all(reads));
    expect([order, overtaken]).toEqual([[2, 1], 1]);
  });

  it('iterates over a snapshot from the creation of the iterator', async () => {
    const machine = await Machine.start();
    await machine.putEach('a');
    const iterator = machine.store.engine.iterate({ gte: Buffer.from('a'), lt: Buffer.from('z') });
    await machine.putEach('b');
    expect(machine.disk.state.openIterators).toBe(1);
    expect(await machine.run(iterator.next(10))).toEqual([[Buffer.from('a'), Buffer.from('a')]]);
    await iterator.close();
    expect(machine.disk.state.openIterators).toBe(0);
  });
});
