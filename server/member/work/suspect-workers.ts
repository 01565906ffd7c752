/**
 * Finds the workers that lose the items of their work set. The flag `stalled` alone proves nothing, because an outage of the
 * application's database sets it on any worker. A worker with the flag gets an item on trial only after its former items
 * work elsewhere, and it is reported when that item fails too.
 */
import { layoutPattern, WORK_SET_LAYOUT } from '../../../common/recipes/layouts.ts';
import { decodeWorker, WORKERS } from '../../../common/recipes/sets.ts';
import { OUTCOME_NAME_BYTES_MAX } from '../../../common/work-outcomes.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { Event } from '../../state/model/result.ts';
import { recipeObject } from '../recipe-index.ts';
import { NamedRecords } from './named-records.ts';
import { outcomeText } from './outcome.ts';
import { type StoredWorker, workersOf } from './work-set.ts';
import { recordOf, STUCK_MS, type StuckWork, type WorkState } from './work-state.ts';

const WORKER_KEY = layoutPattern({ ...WORK_SET_LAYOUT, keys: `${WORKERS}[^/]+` });

interface Suspect {
  /** The prefix of the set's keys. */
  readonly prefix: ByteString;
  /** Identifies the worker, whose lease changes in an outage of the cluster. */
  readonly client: string;
  /** The revision of the first failed trial. */
  readonly revision: number;
  /** False while no other worker is healthy, so that the worker keeps its items. */
  isLosing: boolean;
}

export class SuspectWorkers {
  readonly #suspects = new NamedRecords<Suspect>();

  constructor(node: Pick<RaftNode, 'onEvents'>) {
    node.onEvents((events) => {
      for (const event of events) if (event.kv.version > 1 && event.kv.lease !== 0n) this.#observe(event);
    });
  }

  /** Forgets the workers that have recovered or left. Call it periodically. */
  check(state: WorkState): void {
    const sets = new Map<ByteString, readonly StoredWorker[]>();
    for (const [id, suspect] of this.#suspects) {
      const { prefix, client, revision } = suspect;
      const workers = sets.getOrInsertComputed(prefix, () => workersOf(state, prefix));
      const isBlamed = workers.some(({ record }) => record.stalled === true && nameOf(record) === client);
      suspect.isLosing = workers.some(({ record }) => record.stalled !== true);
      // A trial that fails together with all other workers has met an outage.
      const hasMetOutage = !suspect.isLosing && state.ageOf(revision) < STUCK_MS;
      if (!isBlamed || hasMetOutage) this.#suspects.delete(id);
    }
  }

  problems({ ageOf }: WorkState): readonly StuckWork[] {
    return [...this.#suspects.values()].flatMap(({ prefix, client, revision, isLosing }) => {
      const ageMs = ageOf(revision);
      if (!isLosing || ageMs < STUCK_MS) return [];
      return [{ code: 'worker-suspect', count: 1, ageMs, client, ...recipeObject(WORK_SET_LAYOUT.directory, prefix) }];
    });
  }

  #observe({ kv, prevKv }: Event): void {
    if (kv.key.length > OUTCOME_NAME_BYTES_MAX || !kv.key.includes(WORKERS)) return;
    const prefix = WORKER_KEY.exec(kv.key)?.[1];
    if (prefix === undefined) return;
    const record = decodeWorker(recordOf(kv));
    const wasOnTrial = decodeWorker(recordOf(prevKv))?.quota !== undefined;
    if (!wasOnTrial || record?.stalled !== true || record.quota !== undefined) return;
    const client = nameOf(record);
    const id = prefix + client;
    if (!this.#suspects.has(id)) this.#suspects.set(id, { prefix, client, revision: kv.modRevision, isLosing: false });
  }
}

function nameOf({ name }: { readonly name: string | undefined }): string {
  return outcomeText(name || 'unnamed');
}
