/**
 * Checks the revision of every response. A response never reveals a revision that is not committed. The response to a
 * write or linearizable read is never older than what was committed when the request was sent.
 */
import type { Message, NodeId } from '../../../../server/raft/types.ts';
import type { ReferenceState } from './reference-state.ts';
import type { Report } from './check-report.ts';

export class AnswerChecks {
  readonly #report: Report;
  readonly #reference: ReferenceState;
  /** The token of the last ReadIndex request that each member's current process has sent. */
  readonly #readTokens = new Map<NodeId, number>();

  constructor(report: Report, reference: ReferenceState) {
    this.#report = report;
    this.#reference = reference;
  }

  /** The lowest revision that the response to a linearizable request sent now may have. */
  get floor(): number {
    return this.#reference.now.revision;
  }

  /** Records that a member has started or restarted. */
  starts(id: NodeId): void {
    this.#readTokens.delete(id);
  }

  /** Checks that each ReadIndex request has a new token. Otherwise a late response could confirm a later read. */
  sent(message: Message): void {
    if (message.type !== 'readIndexRequest') return;
    const { from, token } = message;
    const last = this.#readTokens.get(from) ?? 0;
    if (token <= last) this.#report('read-token', `m${from} sends ReadIndex token ${token} after ${last}`);
    this.#readTokens.set(from, token);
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
