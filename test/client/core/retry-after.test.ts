import { describe, expect, it, vi } from 'vitest';
import { RetryAfterError, retryAfterMsOf } from '../../../client/core/retry-after.ts';

describe('RetryAfterError', () => {
  it('has the message of its cause', () => {
    const cause = new Error('wrong password');
    expect(new RetryAfterError(5, { cause })).toMatchObject({ ms: 5, message: 'wrong password', cause });
    expect(new RetryAfterError(5).message).toBe('retry after 5 ms');
  });

  it('rounds up, and counts a time in the past as 0', () => {
    expect([0.2, -5, Infinity].map((ms) => new RetryAfterError(ms).ms)).toEqual([1, 0, Infinity]);
  });

  it.each([NaN, '5', undefined, 1.8e12])('rejects %s, and keeps the cause', (ms) => {
    const cause = new Error('rate limited');
    expect(() => new RetryAfterError(ms as number, { cause })).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT', cause }),
    );
  });

  it('is recognized as a cause, and from another copy of the package', async () => {
    vi.resetModules();
    const copy = await import('../../../client/core/retry-after.ts');
    expect(copy.RetryAfterError).not.toBe(RetryAfterError);
    expect(retryAfterMsOf(new Error('wrapped', { cause: new copy.RetryAfterError(7) }))).toBe(7);
    expect(retryAfterMsOf(Object.assign(new Error('other'), { name: 'RetryAfterError', ms: 7 }))).toBeUndefined();
  });
});
