/**
 * The raw operations that a database must provide. Its only caller is GuardedEngine, which validates all arguments, calls
 * only while the binding is open, and writes nothing after a failure.
 */
import type { Engine } from './engine.ts';

export interface EngineBinding
  extends Omit<Engine, 'open' | 'close' | 'get' | 'share'>,
    Partial<Pick<Engine, 'share'>> {
  /** Locks the database and opens it read-only. If it rejects, it has released everything. */
  open(): Promise<void>;
  /** Called once, after all calls have settled and all iterators are closed. */
  close(): Promise<void>;
}
