import { describe, expect, it } from 'vitest';
import { LeaseDeadline, type Moment } from '../../../client/core/lease-deadline.ts';

/** Returns a moment whose wall clock is ahead by `slept`, the time for which the machine was suspended. */
const at = (now: number, slept = 0): Moment => ({ now, wall: 1_000_000 + now + slept });

describe("LeaseDeadline (the client's estimate of a lease's expiry)", () => {
  it('counts the TTL from the send time, minus a margin for clock drift', () => {
    const deadline = new LeaseDeadline(at(100), 10_000);
    expect(deadline.remainingMs(at(100))).toBe(9_900);
    expect(deadline.lostAt).toBe(10_000);
    expect(deadline.state(at(9_999))).toBe('held');
    expect(deadline.state(at(10_000))).toBe('lost');
  });

  it('counts a renewal from its send time, however late the response is processed', () => {
    const deadline = new LeaseDeadline(at(0), 10_000);
    deadline.renewed(at(3_333), 10_000);
    // The response is processed six seconds later, after the old deadline.
    expect(deadline.remainingMs(at(12_000))).toBe(3_333 + 9_900 - 12_000);
  });

  it('ignores a renewal that was sent before the latest one', () => {
    const deadline = new LeaseDeadline(at(0), 10_000);
    deadline.renewed(at(5_000), 10_000);
    deadline.renewed(at(3_000), 10_000);
    expect(deadline.lostAt).toBe(14_900);
  });

  it('keeps the lease marked as lost when a renewal response arrives after the deadline', () => {
    const deadline = new LeaseDeadline(at(0), 1_000);
    expect(deadline.state(at(990))).toBe('lost');
    deadline.renewed(at(980), 1_000);
    expect(deadline.state(at(991))).toBe('lost');
    expect(deadline.remainingMs(at(991))).toBe(0);
  });

  it('marks the lease as lost as soon as end() is called', () => {
    const deadline = new LeaseDeadline(at(0), 1_000);
    deadline.end();
    expect(deadline.state(at(1))).toBe('lost');
    expect(deadline.lostAt).toBe(-Infinity);
  });

  it('marks the lease as at risk after a system suspend, until the next renewal', () => {
    const deadline = new LeaseDeadline(at(0), 10_000);
    expect(deadline.state(at(100, 20_000))).toBe('atRisk');
    expect(deadline.remainingMs(at(100, 20_000))).toBe(0);
    deadline.renewed(at(150, 20_000), 10_000);
    expect(deadline.state(at(200, 20_000))).toBe('held');
  });

  it.each([50, 900, 2_000])('subtracts a system suspend of %i ms from the remaining time', (slept) => {
    expect(new LeaseDeadline(at(0), 10_000).remainingMs(at(100, slept))).toBe(9_800 - slept);
  });

  it('ignores a backward step of the wall clock', () => {
    expect(new LeaseDeadline(at(0), 10_000).remainingMs(at(100, -3_600_000))).toBe(9_800);
  });

  it('schedules the next renewal a third of the TTL after the last successful one', () => {
    const deadline = new LeaseDeadline(at(0), 9_000);
    expect(deadline.renewAt).toBe(3_000);
    deadline.renewed(at(3_000), 9_000);
    expect(deadline.renewAt).toBe(6_000);
  });
});
