/**
 * Finds the elections whose terms keep ending with an error. Such an election is mostly absent from the lock table,
 * because its candidates wait in their backoff.
 */
import { SERIES_GAP_MS } from '#common/work-outcomes.js';
import type { ByteString } from '../../lib/bytes.js';
import { isHeld } from '../../state/model/grant-entry.js';
import { FailureSeries } from './failure-series.js';
import { NamedRecords } from './named-records.js';
import type { Outcome } from './outcome.js';
import { lockObject, type StuckWork, type WorkState } from './work-state.js';

/** After this time without a term, an election counts as no longer used. */
const REPORTED_MS = 24 * 3_600_000;

interface Election {
  readonly failures: FailureSeries;
  /** The term after the newest failure, and when this member first saw it. */
  term?: { readonly token: number; readonly seenAt: number };
  /** The token of a term that has outlasted the failed ones, and has not failed since. */
  recoveredToken?: number | undefined;
}

export class FailingElections {
  readonly #elections = new NamedRecords<Election>();

  failed(outcome: Outcome, now: number): void {
    const { name, token, durationMs } = outcome;
    const election = this.#elections.get(name) ?? { failures: new FailureSeries(outcome, now) };
    const { failures, recoveredToken } = election;
    if (recoveredToken !== undefined && token >= recoveredToken) {
      // If the recovered term itself has failed, the series continues.
      if (token > recoveredToken) failures.endAt(recoveredToken);
      election.recoveredToken = undefined;
    }
    if (durationMs >= SERIES_GAP_MS) failures.endAt(token - 1);
    failures.add(outcome, 1, now);
    this.#elections.set(name, election);
  }

  returned({ name, token }: Outcome): void {
    this.#elections.get(name)?.failures.endAt(token);
  }

  /** Notices the terms that last, about which no client reports. Call it periodically. */
  observe(state: Pick<WorkState, 'machine'>, now: number): void {
    for (const [name, election] of this.#elections) {
      const { failures } = election;
      const token = leaderTokenOf(state, name);
      if (token !== undefined && token > failures.newest.token) {
        if (election.term === undefined || election.term.token !== token) election.term = { token, seenAt: now };
        if (now - election.term.seenAt >= failures.recoveryMs) election.recoveredToken ??= token;
      }
      const keptMs = isFailing(election) ? REPORTED_MS : SERIES_GAP_MS;
      const { term } = election;
      const hasLongTerm = term !== undefined && term.token === token && now - term.seenAt >= SERIES_GAP_MS;
      if (now - failures.lastAt >= keptMs || hasLongTerm) this.#elections.delete(name);
    }
  }

  problems(now: number): readonly StuckWork[] {
    return [...this.#elections]
      .filter(([, election]) => isFailing(election))
      .map(([name, { failures }]) => {
        const { count, startedAt, newest } = failures;
        const { client, error } = newest;
        return { code: 'election-failing', count, ageMs: now - startedAt, client, error, ...lockObject(name) };
      });
  }
}

function isFailing({ failures, recoveredToken }: Election): boolean {
  return failures.keepsFailing && recoveredToken === undefined;
}

function leaderTokenOf({ machine }: Pick<WorkState, 'machine'>, name: ByteString): number | undefined {
  const leader = machine.grants.queue(name)?.firstHolder;
  return leader !== undefined && isHeld(leader) ? leader.token : undefined;
}
