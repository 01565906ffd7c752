import { describe, expect, it } from 'vitest';
import { errorCodes, knownCode } from '../../../client/core/error-code.ts';
import { isQuorateError, QuorateError } from '../../../client/core/quorate-error.ts';
import { wireErrors } from '../../../server/rpc/call/errors.ts';

describe('QuorateError', () => {
  it('derives `outcome` and `retryable` from its code', () => {
    expect(new QuorateError('EMPTY_KEY')).toMatchObject({ outcome: 'notApplied', retryable: false });
    expect(new QuorateError('UNAVAILABLE')).toMatchObject({ outcome: 'unknown', retryable: true });
    expect(new QuorateError('REPLY_TOO_LARGE')).toMatchObject({ outcome: 'applied', retryable: false });
  });

  it('lets explicit details override the defaults of its code', () => {
    const error = new QuorateError('UNAVAILABLE', { outcome: 'notApplied', attempts: 3, member: 'a:1', detail: 'why' });
    expect(error).toMatchObject({ outcome: 'notApplied', attempts: 3, member: 'a:1', message: 'UNAVAILABLE: why' });
  });

  it('has a `cause` property only if a cause is given', () => {
    expect('cause' in new QuorateError('CLOSED')).toBe(false);
    expect(new QuorateError('CANCELED', { cause: 1 }).cause).toBe(1);
  });

  it('is recognized by isQuorateError, optionally by code', () => {
    const error: unknown = new QuorateError('COMPACTED');
    expect(isQuorateError(error)).toBe(true);
    expect(isQuorateError(error, 'COMPACTED')).toBe(true);
    expect(isQuorateError(error, 'CLOSED')).toBe(false);
    for (const other of [new Error('COMPACTED'), { code: 'COMPACTED' }, null, undefined, 'COMPACTED']) {
      expect(isQuorateError(other)).toBe(false);
    }
  });

  it('is recognized across copies of the package', () => {
    const brand = Symbol.for('@quorate/client/QuorateError');
    expect(isQuorateError(Object.assign(new Error('x'), { code: 'CLOSED', [brand]: true }), 'CLOSED')).toBe(true);
  });

  it('matches its subclasses with instanceof, and is not matched by them', () => {
    class AppError extends QuorateError {}
    expect(new AppError('CLOSED')).toBeInstanceOf(QuorateError);
    expect(new AppError('CLOSED')).toBeInstanceOf(AppError);
    expect(new QuorateError('CLOSED')).not.toBeInstanceOf(AppError);
    for (const other of [new Error('CLOSED'), null, 'CLOSED']) expect(other).not.toBeInstanceOf(QuorateError);
  });
});

describe('the error code table', () => {
  it('describes every code with a full sentence', () => {
    for (const { meaning } of Object.values(errorCodes)) expect(meaning).toMatch(/^[A-Z].*\.$/);
  });

  it('has every code that a member can send', () => {
    expect(Object.keys(wireErrors).filter((code) => knownCode(code) === undefined)).toEqual([]);
  });

  it('does not treat Object.prototype properties as codes', () => {
    expect(knownCode('NO_LEADER')).toBe('NO_LEADER');
    expect(knownCode('toString')).toBeUndefined();
    expect(knownCode('__proto__')).toBeUndefined();
  });
});
