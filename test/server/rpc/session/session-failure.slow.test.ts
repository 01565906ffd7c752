import { Outcome } from '../../../../proto/gen/quorate/v1/session.ts';
import { describe, expect, it } from 'vitest';
import { type ErrorCode, QuorateError } from '../../../../server/lib/quorate-error.ts';
import { wireErrors } from '../../../../server/rpc/call/errors.ts';
import { toSessionFailure } from '../../../../server/rpc/session/session-failure.ts';

function codesOf(outcome: Outcome): string[] {
  return Object.entries(wireErrors)
    .filter(([, meaning]) => meaning.outcome === outcome)
    .map(([code]) => code)
    .sort();
}

describe('the error reply to a request on an SDK session', () => {
  it('reports whether a failed write was applied, which is unknown only for the code OUTCOME_UNKNOWN', () => {
    expect(codesOf(Outcome.UNKNOWN)).toEqual(['OUTCOME_UNKNOWN']);
    expect(codesOf(Outcome.APPLIED)).toEqual(['REPLY_TOO_LARGE', 'REPLY_TOO_OLD', 'RESPONSE_TOO_LARGE']);
    expect(codesOf(Outcome.UNSPECIFIED)).toEqual([]);
  });

  it.each<[ErrorCode, boolean]>([
    ['KEY_NOT_FOUND', false],
    ['SESSION_EXPIRED', false],
    ['SEQUENCE_SETTLED', false],
    ['REPLY_TOO_OLD', false],
    ['SEQUENCE_GAP', true],
    ['SESSION_WINDOW_FULL', true],
    ['NO_LEADER', true],
    ['OUTCOME_UNKNOWN', true],
    ['STOPPED', true],
  ])('is marked retryable only for a transient error (%s, retryable: %s)', (code, retryable) => {
    expect(toSessionFailure(new QuorateError(code), true).retryable).toBe(retryable);
  });

  it('marks a failed read as not applied, with the same message as a unary call', () => {
    const failure = toSessionFailure(new QuorateError('RESPONSE_TOO_LARGE', '9 bytes, at most 8'), false);
    expect(failure).toEqual({
      code: 'RESPONSE_TOO_LARGE',
      message: 'quorate: response is too large',
      detail: '9 bytes, at most 8',
      outcome: Outcome.NOT_APPLIED,
      retryable: false,
      revision: 0n,
    });
  });
});
