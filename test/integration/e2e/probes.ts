/**
 * Sends small writes at a fixed rate, round-robin to the given members. The writes do not wait for each other (open
 * loop), so they measure the cluster's outage and not a client's timeout.
 */
import type { ClusterMember } from '../../harness/cluster.ts';

const probeEveryMs = 10;
const probeTimeoutMs = 3_000;
const giveUpMs = 20_000;

/** The times of an acknowledged write, on the monotonic clock. */
export interface AcknowledgedProbe {
  readonly sentMs: number;
  readonly endMs: number;
}

export class Probes {
  /** The acknowledged writes, in completion order. */
  readonly acknowledged: AcknowledgedProbe[] = [];
  readonly #timer: NodeJS.Timeout;
  #targets: readonly ClusterMember[];
  #sent = 0;
  #notify: (probe: AcknowledgedProbe) => void = () => undefined;

  constructor(targets: readonly ClusterMember[]) {
    this.#targets = targets;
    this.#timer = setInterval(() => void this.#probe(), probeEveryMs);
  }

  /** Sets the members that receive further writes. */
  aim(targets: readonly ClusterMember[]): void {
    this.#targets = targets;
  }

  /** Resolves with the next acknowledged write sent at or after `sentSince`. Supports one caller at a time. */
  untilAcknowledged(sentSince: number): Promise<AcknowledgedProbe> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`no write was acknowledged for ${giveUpMs} ms`)), giveUpMs);
      this.#notify = (probe) => {
        if (probe.sentMs < sentSince) return;
        clearTimeout(timer);
        resolve(probe);
      };
    });
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  async #probe(): Promise<void> {
    this.#sent += 1;
    const target = this.#targets[this.#sent % this.#targets.length];
    const sentMs = performance.now();
    const answer = await target?.client.put('probe', String(this.#sent), probeTimeoutMs).catch(() => undefined);
    if (answer === undefined) return;
    const probe = { sentMs, endMs: performance.now() };
    this.acknowledged.push(probe);
    this.#notify(probe);
  }
}
