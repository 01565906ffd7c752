/** What schedules need of their client. */
import type { Kv } from '../api/kv.js';
import type { Leases } from '../api/lease.js';
import type { Txn } from '../api/txn.js';
import type { Mutex } from '../recipes/mutex.js';
import type { SharedLeasePorts } from '../grant/under-lease.js';
import type { RangeWait } from '../grant/until-range.js';
import type { Logger } from '../lib/logger.js';

export interface CronPorts extends Pick<RangeWait, 'watch'>, SharedLeasePorts {
  readonly kv: Kv;
  readonly txn: () => Txn;
  readonly leases: Pick<Leases, 'timeToLive'>;
  /** What excludes runs from each other. */
  readonly lock: (name: string) => Mutex;
  /** Whether the members keep grants: those of etcd do not. */
  readonly isExactlyOnce: boolean;
  /** By the clock of a member; undefined: none has told it. */
  readonly memberTime: () => number | undefined;
  readonly logger: Logger;
  /** Of a call that does not say otherwise. */
  readonly timeoutMs: number;
  /** This process, for people. */
  readonly instance: string;
}
