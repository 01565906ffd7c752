/** Everything that is measured in one member, once, for whoever wants to show it. */
import type { Clock } from '../lib/clock.js';
import { CallMeasures } from './call-stats.js';
import { Distribution, growingBounds } from './histogram.js';
import { LoopDelays } from './loop-delays.js';
import { PeerMeasures } from './peer-stats.js';
import { Timings } from './timings.js';
import { Traffic } from './traffic.js';

/** From 1 ms to 8 s, as in etcd. */
const DISK_SECONDS = growingBounds(0.001, 2, 14);

export class Measures {
  /** How long the disk took to make a write durable. */
  readonly syncs: Timings;
  /** How long any write took: log and state share them, and some need not be durable yet. */
  readonly writes: Timings;
  /** How long the whole state was read, for another member or a backup, in seconds. */
  readonly snapshots = new Distribution(growingBounds(0.01, 2, 17));
  readonly loopDelays: LoopDelays;
  readonly peers: PeerMeasures;
  readonly calls = new CallMeasures();
  /** Of the connections of clients. */
  readonly traffic = new Traffic();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.syncs = new Timings(clock, DISK_SECONDS);
    this.writes = new Timings(clock, DISK_SECONDS);
    this.loopDelays = new LoopDelays(clock);
    this.peers = new PeerMeasures(clock);
  }

  /** The disk has finished a write. */
  wrote(ms: number, isSynced: boolean): void {
    this.writes.add(ms);
    if (isSynced) this.syncs.add(ms);
  }

  /** Somebody begins to read the whole state. Answers what to call at the end; only the first time counts. */
  snapshotOpened(): () => void {
    const openedAt = this.#clock.now();
    let isOpen = true;
    return () => {
      if (isOpen) this.snapshots.add((this.#clock.now() - openedAt) / 1000);
      isOpen = false;
    };
  }
}
