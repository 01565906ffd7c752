import { describe, expect, it } from 'vitest';
import { leaseId, leaseIdFrom, leaseIdNumber, revision } from '../../../client/core/ids.ts';

describe('lease IDs and revisions', () => {
  it.each([1n, 2n ** 53n - 1n, 2n ** 53n + 1n, 2n ** 63n - 1n, -1n, -(2n ** 63n)])(
    'round-trip the lease ID %s through 16 hex digits',
    (id) => {
      const text = leaseIdFrom(id);
      expect(text).toMatch(/^[0-9a-f]{16}$/);
      expect(leaseIdNumber(text)).toBe(id);
      expect(leaseId(text)).toBe(text);
    },
  );

  it('are validated: a malformed lease ID or a negative or fractional revision throws a RangeError', () => {
    expect(() => leaseId('7')).toThrow(RangeError);
    expect(() => revision(1.5)).toThrow(RangeError);
    expect(() => revision(-1)).toThrow(RangeError);
    expect(revision(0)).toBe(0);
  });
});
