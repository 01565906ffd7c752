/** Schedules the operations of a virtual disk, with their latencies, errors and crash points. */
import { EngineError } from '../../server/storage/engine/engine.ts';
import type { SimProcess } from './process.ts';
import type { VirtualTime } from './time.ts';

/** The points in a write at which a process may crash. */
export type WriteMoment = 'beforeWrite' | 'beforeSync' | 'afterSync';

/** The latencies and faults of one disk. Times are in true ms. */
export interface DiskBehavior {
  writeMs(): number;
  syncMs(): number;
  readMs(): number;
  /** Returns the error of a write that is about to take effect. Only a write that `needsSpace` can find the disk full. */
  writeError(needsSpace: boolean): EngineError | undefined;
  syncError(): EngineError | undefined;
  /** Called at each crash point of a write. If the process crashes here, the rest of the write does not happen. */
  reached(moment: WriteMoment): void;
  /** Called when a read completes after an operation that was issued later. */
  readOvertaken(): void;
}

/** A write to the page cache, followed by an optional sync. An operation without `write` only syncs. */
export interface DiskWrite {
  readonly write?: () => void;
  readonly sync?: () => void;
  readonly needsSpace?: boolean;
  /** The operation cannot fail. */
  readonly isReliable?: boolean;
}

export class Device {
  /** The errors that operations have returned since the disk was last opened. */
  readonly errors: EngineError[] = [];
  readonly #time: VirtualTime;
  readonly #behavior: DiskBehavior;
  /** Sequence number of the latest read or write, used to detect reordering. */
  #issued = 0;
  #lastCompleted = 0;

  constructor(time: VirtualTime, behavior: DiskBehavior) {
    this.#time = time;
    this.#behavior = behavior;
  }

  write(process: SimProcess, { write, sync, needsSpace = false, isReliable = false }: DiskWrite): Promise<void> {
    const behavior = this.#behavior;
    const done = Promise.withResolvers<void>();
    const number = (this.#issued += 1);
    const finishSync = (): void => {
      this.#fail(behavior.syncError());
      sync?.();
      behavior.reached('afterSync');
      process.run(done.resolve);
    };
    this.reach(process, 'beforeWrite');
    this.#later(process, behavior.writeMs(), done.reject, () => {
      if (!isReliable) this.#fail(behavior.writeError(needsSpace));
      write?.();
      this.#lastCompleted = Math.max(this.#lastCompleted, number);
      behavior.reached('beforeSync');
      if (sync === undefined) process.run(done.resolve);
      else this.#later(process, behavior.syncMs(), done.reject, finishSync);
    });
    return done.promise;
  }

  /** Resolves with `answer()` after a random read latency. Reads may complete out of order. */
  read<T>(process: SimProcess, answer: () => T): Promise<T> {
    const done = Promise.withResolvers<T>();
    const number = (this.#issued += 1);
    this.#later(process, this.#behavior.readMs(), done.reject, () => {
      const found = answer();
      if (number < this.#lastCompleted) this.#behavior.readOvertaken();
      this.#lastCompleted = Math.max(this.#lastCompleted, number);
      process.run(() => done.resolve(found));
    });
    return done.promise;
  }

  /** Runs an operation that needs only memory, and therefore takes no time. */
  atOnce<T>(process: SimProcess, work: () => T): Promise<T> {
    return new Promise((resolve) => {
      if (!process.isEnded) resolve(work());
    });
  }

  /** Passes a crash point. The last microtasks of an ended process must not crash its successor. */
  reach(process: SimProcess, moment: WriteMoment): void {
    if (!process.isEnded) this.#behavior.reached(moment);
  }

  /**
   * Runs `work` after `ms`, unless the process has ended. The disk keeps working while the process is paused. If `work`
   * throws an EngineError, the operation is rejected with it.
   */
  #later(process: SimProcess, ms: number, reject: (error: Error) => void, work: () => void): void {
    this.#time.after(ms, () => {
      if (process.isEnded) return;
      try {
        work();
      } catch (error) {
        if (!(error instanceof EngineError)) throw error;
        process.run(() => reject(error));
      }
    });
  }

  #fail(error: EngineError | undefined): void {
    if (error === undefined) return;
    this.errors.push(error);
    throw error;
  }
}
