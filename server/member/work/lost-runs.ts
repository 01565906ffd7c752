/**
 * Determines why a cron run was lost, from the cause of the deletion of its key `live/SLOT`: a client that closes revokes its
 * lease, and that of a crashed client expires. A restarted member reads the causes from the history on its disk.
 */
import { layoutPattern, SCHEDULE_LAYOUT } from '../../../common/recipes/layouts.ts';
import { OUTCOME_NAME_BYTES_MAX } from '../../../common/work-outcomes.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { type Clock, waitAtMost } from '../../lib/clock.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { Event } from '../../state/model/result.ts';
import type { MemberStore } from '../../storage/member-store.ts';
import { NamedRecords } from './named-records.ts';

export interface LostRunsDeps {
  readonly node: Pick<RaftNode, 'machine'>;
  readonly store: Pick<MemberStore, 'readRevisions'>;
  readonly clock: Pick<Clock, 'setTimer' | 'wallTime'>;
}

export interface Loss {
  readonly wasStopped: boolean;
  /** The Unix time, if this member has seen the loss. */
  readonly at?: number;
}

/** The metrics wait for the checks, and must stay available on a hung disk. */
const READ_MS_MAX = 1_000;
const LIVE_RUN_KEY = layoutPattern({ ...SCHEDULE_LAYOUT, keys: 'live/[^/]+' });

export class LostRuns {
  readonly #deps: LostRunsDeps;
  /** These outlast a compaction of the history. */
  readonly #losses = new NamedRecords<Loss>();
  /** Whether a read has exceeded `READ_MS_MAX`, and has not ended. No other read starts meanwhile. */
  #isDiskSlow = false;

  constructor(deps: LostRunsDeps) {
    this.#deps = deps;
  }

  /** Takes the events of a lease that has expired or was revoked. */
  leaseEnded(events: readonly Event[]): void {
    for (const { kv, cause } of events) {
      if (!isLiveRunKey(kv.key)) continue;
      this.#losses.set(kv.key, { wasStopped: cause === 'leaseRevoked', at: this.#deps.clock.wallTime() });
    }
  }

  /** Reads the losses of the deleted `keys` that the history still has, and returns all known losses by key. Never rejects. */
  async lossesOf(keys: readonly ByteString[]): Promise<ReadonlyMap<ByteString, Loss>> {
    const unknown = keys.filter((key) => !this.#losses.has(key) && isLiveRunKey(key));
    if (unknown.length > 0 && !this.#isDiskSlow) await this.#readInTime(unknown);
    return this.#losses;
  }

  async #readInTime(keys: readonly ByteString[]): Promise<void> {
    let hasEnded = false;
    // The next check repeats a read that has failed.
    const read = Promise.allSettled([this.#read(keys)]).then(() => {
      hasEnded = true;
      this.#isDiskSlow = false;
    });
    await waitAtMost(this.#deps.clock, READ_MS_MAX, read);
    if (!hasEnded) this.#isDiskSlow = true;
  }

  async #read(keys: readonly ByteString[]): Promise<void> {
    const { node, store } = this.#deps;
    const { keyIndex, revision } = node.machine;
    const deletions = keys.flatMap((key) => keyIndex.historyPage({ key, before: revision + 1, limit: 1 }).revisions);
    for (const record of await store.readRevisions(deletions)) {
      if (record === undefined || this.#losses.has(record.kv.key)) continue;
      this.#losses.set(record.kv.key, { wasStopped: record.cause === 'leaseRevoked' });
    }
  }
}

function isLiveRunKey(key: ByteString): boolean {
  return key.length <= OUTCOME_NAME_BYTES_MAX && key.includes(SCHEDULE_LAYOUT.directory) && LIVE_RUN_KEY.test(key);
}
