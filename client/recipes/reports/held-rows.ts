/** Reports the rows that a term of an outbox's relay cannot apply, for `quoratectl doctor` and the alerts. */
import { OUTBOX_DIRECTORY } from '../../../common/recipes/layouts.ts';
import { ITEM_ID_BYTES_MAX } from '../../../common/recipes/work-sets.ts';
import { HELD_REPORT_MS } from '../../../common/work-outcomes.ts';
import type { Timer } from '../../lib/clock.ts';
import type { CallbackReport, WorkReports } from './work-reports.ts';

export interface RelayTerm {
  /** Identifies the outbox, and has no slash. The relay must be allowed to write the keys under `quorate-outbox/ID/`. */
  readonly id: string;
  /** Names the outbox to operators, such as `shop.public`. */
  readonly label: string;
  /** The fencing token of the term. */
  readonly token: number;
}

export class HeldRowsReport {
  readonly #reports: Pick<WorkReports, 'add' | 'repeat'> | undefined;
  readonly #outbox: CallbackReport;
  #count = 0;
  #error = '';
  #repetition: Timer | undefined;

  constructor(reports: Pick<WorkReports, 'add' | 'repeat'> | undefined, { id, label, token }: RelayTerm) {
    // A member rejects the whole request if an item is too long.
    const { read: fitting } = new TextEncoder().encodeInto(label, new Uint8Array(ITEM_ID_BYTES_MAX));
    this.#reports = reports;
    this.#outbox = { kind: 'rows-held', name: OUTBOX_DIRECTORY + id, item: label.slice(0, fitting), token };
  }

  /** Sets the number of held rows, and the error of one of them. A call that changes neither sends nothing. */
  set(count: number, error = ''): void {
    if (count === this.#count && (count === 0 || error === this.#error)) return;
    this.#count = count;
    this.#error = error;
    const outcome = { ...this.#outbox, count, error };
    this.#reports?.add(outcome);
    this.#repetition?.cancel();
    this.#repetition = count === 0 ? undefined : this.#reports?.repeat(outcome, HELD_REPORT_MS);
  }

  /** Ends the finding. Call it when the term ends. */
  end(): void {
    this.set(0);
  }
}
