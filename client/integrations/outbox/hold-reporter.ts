/** Logs the holds of one term of a relay, and reports its held rows to the cluster. */
import type { QuorateError } from '../../core/quorate-error.ts';
import { HeldRowsReport } from '../../recipes/reports/held-rows.ts';
import type { WorkDeps } from '../../recipes/workers/worker.ts';
import type { Binding } from './binding.ts';
import type { OutboxTable } from './table.ts';

/** The most new holds that are logged in one window. */
const LOG_MAX = { holds: 20, windowMs: 60_000 } as const;
/** The held rows are counted again after `pauseMs`, or after `pauseFactor` times the length of a slow count. */
const COUNT = { pauseMs: 1_000, pauseFactor: 100 } as const;

export class HoldReporter {
  readonly #deps: WorkDeps;
  readonly #label: string;
  readonly #report: HeldRowsReport;
  #countAt = -Infinity;
  #window = { endsAt: -Infinity, logged: 0 };

  constructor(deps: WorkDeps, { id, label }: Binding, token: number) {
    this.#deps = deps;
    this.#label = label;
    this.#report = new HeldRowsReport(deps.reports, { id, label, token });
  }

  logHold(hold: string, error: QuorateError): void {
    const { clock, logger } = this.#deps;
    if (clock.now() >= this.#window.endsAt) this.#window = { endsAt: clock.now() + LOG_MAX.windowMs, logged: 0 };
    this.#window.logged += 1;
    if (this.#window.logged <= LOG_MAX.holds)
      logger.warn(`the outbox ${this.#label} holds the rows of ${hold}: ${error.message}`);
    else if (this.#window.logged === LOG_MAX.holds + 1)
      logger.warn(`the outbox ${this.#label} holds further rows: see the table quorate_outbox_holds`);
  }

  async update(table: OutboxTable, hasHolds: boolean): Promise<void> {
    const { clock } = this.#deps;
    if (!hasHolds) return this.#report.set(0);
    const startedAt = clock.now();
    if (startedAt < this.#countAt) return;
    const { count, error } = await table.summarizeHolds();
    this.#report.set(count, error);
    this.#countAt = clock.now() + Math.max(COUNT.pauseMs, COUNT.pauseFactor * (clock.now() - startedAt));
  }

  end(): void {
    this.#report.end();
  }
}
