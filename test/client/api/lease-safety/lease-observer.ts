/** Records when leases expire, by watching their keys directly on the member without the client under test. */
import { Event_DeleteCause } from '../../../../proto/gen/etcd/mvcc.ts';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { prefixEnd, type RawWatch, startRawWatch } from '../../../harness/raw-watch.ts';

export class LeaseObserver {
  readonly #goneAt = new Map<string, number>();
  #watch: RawWatch | undefined;

  /** Watches the keys `prefix + lease ID`. Resolves once the watcher is established. */
  static async start(endpoint: string, prefix: string): Promise<LeaseObserver> {
    const observer = new LeaseObserver();
    const range = { key: Buffer.from(prefix), rangeEnd: prefixEnd(prefix) };
    observer.#watch = await startRawWatch(endpoint, range, ({ events }) => {
      const now = monotonicMs();
      for (const { kv, deleteCause } of events) {
        const lease = kv?.key.toString().slice(prefix.length) ?? '';
        if (deleteCause === Event_DeleteCause.LEASE_EXPIRED) observer.#goneAt.set(lease, now);
      }
    });
    return observer;
  }

  /** Returns when the expiry event arrived, which is slightly after the expiry. */
  goneAt(lease: string): number | undefined {
    return this.#goneAt.get(lease);
  }

  end(): void {
    this.#watch?.end();
  }
}
