import type { Kv } from '../../api/kv.js';
import type { Txn } from '../../api/txn.js';
import type { OpenWatch } from '../../api/watch.js';
import type { LoggerDeps } from '../../lib/logger.js';
import type { SharedLeaseDeps } from './under-lease.js';

/** The parts of the client that the recipes built on keys depend on. */
export interface RecipeDeps extends SharedLeaseDeps, LoggerDeps {
  readonly kv: Kv;
  readonly txn: () => Txn;
  readonly watch: OpenWatch;
  readonly timeoutMs: number;
  readonly isExactlyOnce: () => boolean;
  readonly memberTime: () => number | undefined;
}
