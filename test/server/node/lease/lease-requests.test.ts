import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { LeaseRequests } from '../../../../server/node/lease/lease-requests.ts';
import { LIMITS } from '../../../../server/node/limits.ts';

const STALE_MS = 1000;

function addRequest(requests: LeaseRequests, deadline = 7000): (number | string)[] {
  const results: (number | string)[] = [];
  requests.add({ id: 1n, renew: true }, deadline, {
    answered: ({ ttlMs }) => results.push(ttlMs),
    failed: ({ code }) => results.push(code),
  });
  return results;
}

function numbers(requests: LeaseRequests, now: number): readonly number[] {
  return requests.takeUnsent(now).map(({ number }) => number);
}

const answer = (number: number) => ({ answers: [{ number, ttlMs: 5, leftMs: 5 }], refused: [] });

describe('lease requests forwarded to the leader', () => {
  it('are retried with a new request ID, and responses to the old ID are ignored', () => {
    const requests = new LeaseRequests(STALE_MS);
    const results = addRequest(requests);
    expect(numbers(requests, 0)).toEqual([1]);
    requests.tick(400, -100, true);
    expect(numbers(requests, 400)).toEqual([]);
    requests.tick(600, 100, true);
    expect(numbers(requests, 600)).toEqual([2]);
    requests.take(answer(1), 601);
    expect(results).toEqual([]);
    requests.take(answer(2), 602);
    requests.take(answer(2), 603);
    expect(results).toEqual([5]);
    expect(requests.size).toBe(0);
  });

  it('are retried after a rejection, a response that took too long, or a leader change', () => {
    const requests = new LeaseRequests(STALE_MS);
    const results = addRequest(requests);
    expect(numbers(requests, 0)).toEqual([1]);
    requests.take({ answers: [], refused: [1] }, 1);
    expect(requests.hasUnsent).toBe(false);
    requests.tick(10, -490, true);
    expect(numbers(requests, 10)).toEqual([2]);
    requests.take(answer(2), 10 + STALE_MS + 1);
    requests.tick(1020, 520, true);
    expect(numbers(requests, 1020)).toEqual([3]);
    requests.leaderChanged();
    expect(numbers(requests, 1021)).toEqual([4]);
    requests.take(answer(4), 1021 + STALE_MS);
    expect(results).toEqual([5]);
  });

  it.each([
    [true, 'TIMEOUT'],
    [false, 'NO_LEADER'],
  ])(
    'fail at their deadline with TIMEOUT, or with NO_LEADER if there is no leader (leader known: %s, code: %s)',
    (isLeaderKnown, code) => {
      const requests = new LeaseRequests(STALE_MS);
      const [results, later] = [addRequest(requests), addRequest(requests, 8000)];
      requests.tick(6999, 6499, isLeaderKnown);
      expect(results).toEqual([]);
      requests.tick(7000, 6500, isLeaderKnown);
      expect([results, later]).toEqual([[code], []]);
      requests.failAll(new QuorateError('STOPPED'));
      expect([results, later, requests.size]).toEqual([[code], ['STOPPED'], 0]);
    },
  );

  it(`fail with TOO_MANY_REQUESTS when ${LIMITS.leaseRequestsMax} are pending`, () => {
    const requests = new LeaseRequests(STALE_MS);
    for (let count = 0; count < LIMITS.leaseRequestsMax; count += 1) addRequest(requests);
    expect(() => addRequest(requests)).toThrow('TOO_MANY_REQUESTS');
  });
});
