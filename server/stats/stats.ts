/** All statistics of one member. They are recorded once, and both /metrics and the diagnosis service read them. */
import type { Clock } from '../lib/clock.ts';
import { CallStats } from './call-stats.ts';
import { Histogram, exponentialBounds } from './histogram.ts';
import { LoopDelays } from './loop-delays.ts';
import { PeerStatsTable } from './peer-stats.ts';
import { Timings } from './timings.ts';
import { Traffic } from './traffic.ts';

/** Buckets from 1 ms to 8 s, as in etcd. */
const DISK_SECONDS = exponentialBounds(0.001, 2, 14);
/** Buckets from 1 ms to 16 s. */
const WAIT_SECONDS = exponentialBounds(0.001, 4, 8);

export class Stats {
  /** Latency of disk writes with fsync. */
  readonly syncs: Timings;
  /** Latency of all writes to the log and to RocksDB, with or without fsync. */
  readonly writes: Timings;
  /** Time in seconds to read a snapshot for a peer or a backup. */
  readonly snapshots = new Histogram(exponentialBounds(0.01, 2, 17));
  readonly loopDelays: LoopDelays;
  /** How long client connections waited for their TLS handshake to start. */
  readonly handshakeWaits: Timings;
  /** How long passwords waited for a hashing slot. */
  readonly loginWaits: Timings;
  readonly peers: PeerStatsTable;
  readonly calls = new CallStats();
  /** Bytes sent and received on client connections. */
  readonly traffic = new Traffic();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.syncs = new Timings(clock, DISK_SECONDS);
    this.writes = new Timings(clock, DISK_SECONDS);
    this.loopDelays = new LoopDelays(clock);
    this.handshakeWaits = new Timings(clock, WAIT_SECONDS);
    this.loginWaits = new Timings(clock, WAIT_SECONDS);
    this.peers = new PeerStatsTable(clock);
  }

  /** Records a completed disk write. */
  wrote(ms: number, isSynced: boolean): void {
    this.writes.add(ms);
    if (isSynced) this.syncs.add(ms);
  }

  /** Starts timing how long a snapshot or backup is open. Returns a function that records the duration, only once. */
  snapshotOpened(): () => void {
    const openedAt = this.#clock.now();
    let isOpen = true;
    return () => {
      if (isOpen) this.snapshots.add((this.#clock.now() - openedAt) / 1000);
      isOpen = false;
    };
  }
}
