/** Keeps reads of a damaged data directory from ending the member, whose memory may be the last copy of the data. */
import { QuorateError } from '../lib/quorate-error.ts';
import { type Damage, type Engine, EngineError, type EngineIterator, type KeyRange } from './engine/engine.ts';
import { isCorruption } from './storage-errors.ts';

export class ReadGuard {
  readonly #engine: Engine;
  #lastDamage: Damage | undefined;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  async isDamaged(): Promise<boolean> {
    return (await this.#findDamage()) !== undefined;
  }

  /** Rejects with CORRUPT if a table file is damaged. */
  async assertTablesIntact(): Promise<void> {
    if ((await this.#findDamage())?.affectsReads === true) throw damagedError();
  }

  /** Runs `work`, which reads the engine. Rejects with CORRUPT, which is not fatal, if damage prevents the read. */
  async read<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      const isReadFailure = isCorruption(error) || (error instanceof EngineError && error.code === 'IO');
      throw isReadFailure && (await this.isDamaged()) ? damagedError() : error;
    }
  }

  /** Returns an iterator whose reads are guarded. */
  iterate(range: KeyRange): EngineIterator {
    const iterator = this.#engine.iterate(range);
    return { next: (maxEntries) => this.read(() => iterator.next(maxEntries)), close: () => iterator.close() };
  }

  /** If the check fails, the last result counts. */
  async #findDamage(): Promise<Damage | undefined> {
    this.#lastDamage = await this.#engine.files?.findDamage().catch(() => this.#lastDamage);
    return this.#lastDamage;
  }
}

function damagedError(): QuorateError {
  return new QuorateError('CORRUPT', 'files in the data directory of this member are damaged: use another member');
}
