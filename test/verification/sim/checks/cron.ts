/** Records the committed writes of cron keys. test/verification/checkers/cron-checker.ts checks them at the end of the run. */
import type { CronWrite } from '../../checkers/cron-record.ts';
import { WALL_START } from '../../../../testing/virtual/process.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';
import type { CronRecords } from '../world/workload-deps.ts';

/** Puts cron keys outside the ranges that other simulated clients read or delete, whose checks assume unique values. */
export const CRON_NAMESPACE = '\0';
const ROOT = `${CRON_NAMESPACE}cron/`;

export class CronChecks implements CronRecords {
  readonly writes: CronWrite[] = [];
  readonly revisions = new Set<number>();
  readonly isKey = (key: string): boolean => key.startsWith(ROOT);

  constructor(reference: ReferenceState) {
    reference.follow((entry) => this.#follow(entry));
  }

  #follow({ applied: { events }, atMs }: ReferenceEntry): void {
    for (const { type, kv, revision } of events) {
      if (!this.isKey(kv.key)) continue;
      const end = kv.key.indexOf('/', ROOT.length);
      this.revisions.add(revision.main);
      this.writes.push({
        schedule: kv.key.slice(ROOT.length, end),
        revision: revision.main,
        at: WALL_START + atMs,
        key: kv.key.slice(end + 1),
        value: type === 'put' ? kv.value : undefined,
      });
    }
  }
}
