import type { Kv } from '../../api/kv.ts';
import type { Txn } from '../../api/txn.ts';
import type { OpenWatch } from '../../api/watch.ts';
import type { LoggerDeps } from '../../lib/logger.ts';
import type { SharedLeaseDeps } from './under-lease.ts';

/** The parts of the client that the recipes built on keys depend on. */
export interface RecipeDeps extends SharedLeaseDeps, LoggerDeps {
  readonly kv: Kv;
  readonly txn: () => Txn;
  readonly watch: OpenWatch;
  readonly timeoutMs: number;
  readonly isExactlyOnce: () => boolean;
  readonly memberTime: () => number | undefined;
}
