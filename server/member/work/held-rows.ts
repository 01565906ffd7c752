/** Remembers the outboxes whose relays report held rows. The rows are in a database that no member can read. */
import { OUTBOX_DIRECTORY } from '../../../common/recipes/layouts.ts';
import { HELD_REPORT_MS } from '../../../common/work-outcomes.ts';
import { recipeObject } from '../recipe-index.ts';
import { NamedRecords } from './named-records.ts';
import type { ReportedOutcome } from './outcome.ts';
import type { StuckWork } from './work-state.ts';

/** A relay that does not report again within this time has stopped. One lost report must not end the finding. */
const FORGET_AFTER_MS = 3 * HELD_REPORT_MS;

interface Held {
  readonly outcome: ReportedOutcome;
  readonly firstReportedAt: number;
  readonly reportedAt: number;
}

export class HeldRows {
  readonly #outboxes = new NamedRecords<Held>();

  add(outcome: ReportedOutcome, now: number): void {
    const known = this.#outboxes.get(outcome.name);
    // The last report of a relay can arrive after the first one of its successor.
    if (known !== undefined && outcome.token < known.outcome.token) return;
    if (outcome.count === 0) this.#outboxes.delete(outcome.name);
    else this.#outboxes.set(outcome.name, { outcome, firstReportedAt: known?.firstReportedAt ?? now, reportedAt: now });
  }

  forgetOld(now: number): void {
    for (const [name, { reportedAt }] of this.#outboxes)
      if (now - reportedAt >= FORGET_AFTER_MS) this.#outboxes.delete(name);
  }

  problems(now: number): readonly StuckWork[] {
    return Array.from(this.#outboxes.values(), ({ outcome: { name, item, count, client, error }, firstReportedAt }) => {
      const outbox = recipeObject(OUTBOX_DIRECTORY, `${name}/`);
      const ageMs = now - firstReportedAt;
      return { code: 'outbox-held', count, ageMs, client, error, ...outbox, name: item || outbox.name };
    });
  }
}
