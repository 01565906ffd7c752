/** Reports a fence that has rejected the token of a rightful holder. The error alone looks like a lost lock. */
import type { Clock } from '../lib/clock.ts';
import { isDueThisMinute, type Logger } from '../lib/logger.ts';
import { withCauses } from './lock-loss.ts';
import { isQuorateError, messageOf } from './quorate-error.ts';
import { isStaleClaim } from './sql-state.ts';

/** A claim that a fence has rejected. */
export interface StaleClaim {
  readonly error: unknown;
  readonly token: number;
  /** The fence's token. Undefined if the SQL function that is installed in the database does not name it. */
  readonly mark: string | undefined;
}

/** Matches the messages of `quorate_claim` and `fencedOff`. ORMs put their own text around the message. */
const STALE = /token (\d+) is stale: the (?:resource|fence .*?) has seen a higher token(?:, (\d+))?/s;

const REMEDY =
  'Every token for one fence name must come from one exclusive lock of one cluster: with namespaces, claim lock.qualifiedName. ' +
  'If the mark came with the data of another cluster, or the tokens began again, stop all holders and delete the mark ' +
  '(its row in the SQL table fences, or the Redis key fence:NAME)';

/** Returns the rejected claim of `token` that `error` or one of its causes reports. Other tokens belong to other locks. */
export function findStaleClaim(error: unknown, token: number): StaleClaim | undefined {
  for (const one of withCauses(error)) {
    if (!isQuorateError(one, 'FENCED') && !isStaleClaim(one)) continue;
    const [, rejected, mark] = STALE.exec(messageOf(one)) ?? [];
    if (rejected === String(token)) return { error, token, mark };
  }
  return undefined;
}

/** Logs an error, at most once a minute. Call it when the cluster has confirmed that `subject` was held to the end. */
export function reportStaleClaim(
  { logger, clock }: { readonly logger: Logger; readonly clock: Clock },
  subject: string,
  { error, token, mark }: StaleClaim,
): void {
  if (!isDueThisMinute(logger, clock.now(), 'stale claim')) return;
  const fence = mark === undefined ? 'a fence with a higher mark' : `a fence with the mark ${mark}`;
  logger.error(`${subject} was not lost, but ${fence} has rejected its token ${token}. ${REMEDY}`, error);
}
