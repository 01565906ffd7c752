/**
 * Keeps reads of a damaged data directory from ending the member, whose memory may be the last copy of the data.
 *
 * RocksDB reports a table file that it cannot read. LevelDB maps its table files into memory, so reading a truncated one
 * ends the process with SIGBUS. Its iterators also skip an unreadable table and report that only at their end. LevelDB is
 * therefore not read at all while a table is damaged.
 */
import { systemClock } from '../lib/clock.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import { type Damage, type Engine, EngineError, type EngineIterator, type KeyRange } from './engine/engine.ts';
import { isCorruption } from './storage-errors.ts';

/** Reads of LevelDB share a check of the files for this long, because a check costs more than a read. */
const CHECK_VALID_MS = 1_000;

export interface DamageChecks {
  /** Checks the engine's files. By default the store is never damaged. */
  readonly findDamage?: () => Promise<Damage | undefined>;
}

export class ReadGuard {
  readonly #engine: Engine;
  readonly #checks: DamageChecks;
  #lastCheck: { readonly at: number; readonly result: Promise<void> } | undefined;

  constructor(engine: Engine, checks: DamageChecks) {
    this.#engine = engine;
    this.#checks = checks;
  }

  async isDamaged(): Promise<boolean> {
    return (await this.#checks.findDamage?.()) !== undefined;
  }

  /** Rejects with CORRUPT if a table file is damaged. */
  async assertTablesIntact(): Promise<void> {
    const damage = await this.#checks.findDamage?.();
    if (damage?.affectsReads === true) throw damagedError();
  }

  /** Runs `work`, which reads the engine. Rejects with CORRUPT, which is not fatal, if damage prevents the read. */
  async read<T>(work: () => Promise<T>): Promise<T> {
    if (this.#engine.name === 'classic-level') await this.#recentCheck();
    try {
      return await work();
    } catch (error) {
      const isReadFailure = isCorruption(error) || (error instanceof EngineError && error.code === 'IO');
      throw isReadFailure && (await this.isDamaged()) ? damagedError() : error;
    }
  }

  /** Returns an iterator whose reads are guarded. Call it inside `read`, because creating an iterator reads too. */
  iterate(range: KeyRange): EngineIterator {
    const iterator = this.#engine.iterate(range);
    return { next: (maxEntries) => this.read(() => iterator.next(maxEntries)), close: () => iterator.close() };
  }

  #recentCheck(): Promise<void> {
    const now = systemClock.now();
    if (this.#lastCheck === undefined || now - this.#lastCheck.at >= CHECK_VALID_MS)
      this.#lastCheck = { at: now, result: this.assertTablesIntact() };
    return this.#lastCheck.result;
  }
}

function damagedError(): QuorateError {
  return new QuorateError('CORRUPT', 'files in the data directory of this member are damaged: use another member');
}
