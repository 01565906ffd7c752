/**
 * Checks the revision of every response. A response never reveals a revision that is not committed. The response to a
 * write or linearizable read is never older than what was committed when the request was sent.
 */
import type { NodeId } from '../../../server/raft/types.js';
import type { ReferenceState } from './reference-state.js';
import type { Report } from './check-report.js';

export class AnswerChecks {
  readonly #report: Report;
  readonly #reference: ReferenceState;

  constructor(report: Report, reference: ReferenceState) {
    this.#report = report;
    this.#reference = reference;
  }

  /** The lowest revision that the response to a linearizable request sent now may have. */
  get floor(): number {
    return this.#reference.now.revision;
  }

  /** Checks a response as the member sends it. `floor` is undefined for reads that may be stale. */
  answered(id: NodeId, call: string, revision: number, floor: number | undefined): void {
    const { revision: committed } = this.#reference.now;
    if (revision > committed) {
      this.#report(
        'answer-durable',
        `m${id} answers ${call} at revision ${revision}, but only ${committed} is committed`,
      );
    }
    if (floor !== undefined && revision < floor) {
      this.#report(
        'read-linearizable',
        `m${id} answers ${call} at revision ${revision}, but ${floor} was committed before the request`,
      );
    }
  }
}
