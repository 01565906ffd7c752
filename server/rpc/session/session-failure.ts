import { type Failure, Outcome } from '../../../proto/gen/quorate/v1/session.ts';
import type { QuorateError } from '../../lib/quorate-error.ts';
import { displayDetail, wireErrors } from '../call/errors.ts';

/**
 * Converts an error to the Failure message of a session request. Its outcome describes one transmission only: the client
 * also accounts for earlier tries of a write. `revision` is the store's current revision, or 0 if it is irrelevant.
 */
export function toSessionFailure(error: QuorateError, isWrite: boolean, revision = 0): Failure {
  const { code } = error;
  const { text, outcome, retryable } = wireErrors[code];
  return {
    code,
    message: text,
    detail: displayDetail(error),
    outcome: isWrite ? outcome : Outcome.NOT_APPLIED,
    retryable,
    revision: BigInt(revision),
  };
}
