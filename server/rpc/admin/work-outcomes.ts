/** Converts the outcomes that clients report, and that members forward to each other. */
import type { ReportRequest, WorkOutcome } from '../../../proto/gen/quorate/v1/report.ts';
import { ITEM_ID_BYTES_MAX } from '../../../common/recipes/work-sets.ts';
import { OUTCOME_KINDS, OUTCOME_NAME_BYTES_MAX, OUTCOMES_MAX } from '../../../common/work-outcomes.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { clampedInteger } from '../../lib/integers.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { type ReportedOutcome, outcomeText } from '../../member/work/outcome.ts';

/** Throws INVALID_GRANT if the request exceeds a limit. */
export function outcomesFromRequest({ outcomes }: ReportRequest): readonly ReportedOutcome[] {
  if (outcomes.length > OUTCOMES_MAX)
    throw new QuorateError('INVALID_GRANT', `${outcomes.length} outcomes, at most ${OUTCOMES_MAX}`);
  for (const { kind, name, item = '' } of outcomes) {
    const itemBytes = Buffer.byteLength(item);
    if (itemBytes > ITEM_ID_BYTES_MAX || (itemBytes === 0 && (kind.startsWith('item-') || kind === 'job-hanging')))
      throw new QuorateError('INVALID_GRANT', `an item of ${itemBytes} bytes, from 1 to ${ITEM_ID_BYTES_MAX}`);
    if (name.length === 0 || name.length > OUTCOME_NAME_BYTES_MAX)
      throw new QuorateError('INVALID_GRANT', `a name of ${name.length} bytes, from 1 to ${OUTCOME_NAME_BYTES_MAX}`);
  }
  return outcomesFromWire(outcomes);
}

/** Omits the kinds of later releases. */
export function outcomesFromWire(outcomes: readonly WorkOutcome[]): readonly ReportedOutcome[] {
  return outcomes.flatMap((outcome) => {
    const kind = OUTCOME_KINDS.find((known) => known === outcome.kind);
    if (kind === undefined) return [];
    const texts = { error: outcomeText(outcome.error), client: outcomeText(outcome.client) };
    const names = {
      name: byteStringFrom(outcome.name),
      item: outcome.item && byteStringFrom(Buffer.from(outcome.item)),
    };
    return { ...outcome, ...texts, ...names, kind, token: clampedInteger(outcome.token) };
  });
}

export function outcomeToWire(outcome: ReportedOutcome): WorkOutcome {
  const item = outcome.item && bytesFrom(outcome.item).toString();
  return { ...outcome, name: bytesFrom(outcome.name), item, token: BigInt(outcome.token) };
}
