/** Converts the outcomes that clients report, and that members forward to each other. */
import type { ReportRequest, WorkOutcome } from '@quorate/proto/quorate/v1/report.js';
import { OUTCOME_KINDS, OUTCOME_NAME_BYTES_MAX, OUTCOME_TEXT_LENGTH_MAX, OUTCOMES_MAX } from '#common/work-outcomes.js';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.js';
import { clampedInteger } from '../../lib/integers.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { Outcome } from '../../member/work/outcome.js';

/** Throws INVALID_GRANT if the request exceeds a limit. */
export function outcomesFromRequest({ outcomes }: ReportRequest): readonly Outcome[] {
  if (outcomes.length > OUTCOMES_MAX)
    throw new QuorateError('INVALID_GRANT', `${outcomes.length} outcomes, at most ${OUTCOMES_MAX}`);
  for (const { name } of outcomes) {
    if (name.length === 0 || name.length > OUTCOME_NAME_BYTES_MAX)
      throw new QuorateError('INVALID_GRANT', `a name of ${name.length} bytes, from 1 to ${OUTCOME_NAME_BYTES_MAX}`);
  }
  return outcomesFromWire(outcomes);
}

/** Omits the kinds of later releases. */
export function outcomesFromWire(outcomes: readonly WorkOutcome[]): readonly Outcome[] {
  return outcomes.flatMap((outcome) => {
    const kind = OUTCOME_KINDS.find((known) => known === outcome.kind);
    if (kind === undefined) return [];
    const texts = { error: cut(outcome.error), client: cut(outcome.client) };
    return { ...outcome, ...texts, kind, name: byteStringFrom(outcome.name), token: clampedInteger(outcome.token) };
  });
}

export function outcomeToWire(outcome: Outcome): WorkOutcome {
  return { ...outcome, name: bytesFrom(outcome.name), token: BigInt(outcome.token) };
}

/** Returns a copy, because a slice would keep the whole text in memory. */
function cut(text: string): string {
  return Buffer.from(text.slice(0, OUTCOME_TEXT_LENGTH_MAX)).toString();
}
