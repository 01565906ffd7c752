import { expect, it } from 'vitest';
import { LeaseLateness, SLACK_MS } from './lease-lateness.ts';
import type { LeaseLife, TtlCheckpoint } from './lease-life.ts';

const TTL_MS = 5000;
const ELECTION_MS = 500;
const CHECKPOINT_MS = 2000;
/** The leadership under test: member 1 leads term 2 from 1000 ms, and its first entry has index 10. */
const SINCE_MS = 1000;

/** A test scenario with one lease and one leader. */
interface Scenario {
  readonly life?: Partial<LeaseLife>;
  readonly rate?: number;
  /** Records additional events. */
  readonly also?: (lateness: LeaseLateness) => void;
  /** Until this time, the leader proposes an entry every 100 ms and applies each 10 ms later. */
  readonly untilMs: number;
  /** An interval in which none of the leader's proposals is applied. */
  readonly cutOffMs?: readonly [number, number];
}

function violationsOf({
  life = {},
  rate = 1,
  also = () => undefined,
  untilMs,
  cutOffMs = [0, 0],
}: Scenario): readonly string[] {
  const found: string[] = [];
  const report = (message: string): void => void found.push(message);
  const lateness = new LeaseLateness({ electionMs: ELECTION_MS, checkpointMs: CHECKPOINT_MS, report });
  const lease: LeaseLife = {
    id: '7',
    ttlMs: TTL_MS,
    granted: { index: 3, term: 1, atMs: 100 },
    checkpoints: [],
    keys: [],
    ended: undefined,
    ...life,
  };
  lateness.leaderStarted({ term: 2, member: '1', rate, firstIndex: 10, atMs: SINCE_MS });
  also(lateness);
  let index = 11;
  let waiting: number[] = [];
  for (let atMs = SINCE_MS + 100; atMs <= untilMs; atMs += 100, index += 1) {
    lateness.proposed(2, index, atMs);
    waiting.push(index);
    if (atMs >= cutOffMs[0] && atMs < cutOffMs[1]) continue;
    lateness.applied(2, index, atMs + 10);
    for (const done of waiting) lateness.committed(2, done, [lease]);
    waiting = [];
  }
  return found;
}

const note = (remainingMs: number, index: number, term: number): TtlCheckpoint => ({
  remainingMs,
  index,
  term,
  atMs: 0,
});
/** A lease that is too short to be checkpointed. */
const SHORT = { ttlMs: CHECKPOINT_MS };
/** The earliest that lateness is provable: one slack until a proposal, its apply, and one more slack. */
const LATE_MS = 2 * SLACK_MS + 200;

it("the lease expiry checker counts the TTL of a lease from an earlier term from the new leader's election", () => {
  const life = SHORT;
  expect(violationsOf({ life, untilMs: SINCE_MS + CHECKPOINT_MS + LATE_MS - 200 })).toEqual([]);
  expect(violationsOf({ life, untilMs: SINCE_MS + CHECKPOINT_MS + LATE_MS })).toEqual([
    expect.stringContaining('was due at 3000 ms'),
  ]);
});

it("the lease expiry checker measures time at the rate of the leader's clock", () => {
  const life = SHORT;
  expect(violationsOf({ life, rate: 0.8, untilMs: SINCE_MS + CHECKPOINT_MS + LATE_MS })).toEqual([]);
  expect(violationsOf({ life, rate: 0.8, untilMs: SINCE_MS + CHECKPOINT_MS / 0.8 + LATE_MS })).toHaveLength(1);
  expect(violationsOf({ life, rate: 1.25, untilMs: SINCE_MS + CHECKPOINT_MS / 1.25 + LATE_MS })).toHaveLength(1);
});

it('the lease expiry checker allows a late expiry only while the leader has no quorum', () => {
  const untilMs = SINCE_MS + CHECKPOINT_MS + 5000;
  expect(violationsOf({ life: SHORT, untilMs, cutOffMs: [2500, untilMs - 500] })).toEqual([]);
  expect(violationsOf({ life: SHORT, untilMs: untilMs + LATE_MS, cutOffMs: [2500, untilMs - 500] })).toHaveLength(1);
});

it('the lease expiry checker counts the TTL of a new lease from when the leader applies the grant', () => {
  const life = { ...SHORT, granted: { index: 21, term: 2, atMs: 2100 } };
  expect(violationsOf({ life, untilMs: 2110 + CHECKPOINT_MS + LATE_MS - 200 })).toEqual([]);
  expect(violationsOf({ life, untilMs: 2110 + CHECKPOINT_MS + LATE_MS })).toEqual([
    expect.stringContaining('was due at 4110 ms'),
  ]);
});

it('the lease expiry checker expects a new leader to use the checkpointed remaining TTL, if the lease still has one', () => {
  const life = { ...SHORT, checkpoints: [note(500, 9, 1)] };
  expect(violationsOf({ life, untilMs: SINCE_MS + 500 + LATE_MS })).toEqual([
    expect.stringContaining('was due at 1500 ms'),
  ]);
  const again = { ...SHORT, checkpoints: [note(500, 8, 1), note(0, 9, 1)] };
  expect(violationsOf({ life: again, untilMs: SINCE_MS + 500 + LATE_MS })).toEqual([]);
  expect(violationsOf({ life: again, untilMs: SINCE_MS + CHECKPOINT_MS + LATE_MS })).toHaveLength(1);
});

it('the lease expiry checker extends the deadline of a lease when the leader receives a keepalive for it', () => {
  const keepAliveReceived = (member: string, lease: string) => (lateness: LeaseLateness) =>
    lateness.keepAliveReceived(member, lease, 2000);
  const untilMs = SINCE_MS + CHECKPOINT_MS + LATE_MS;
  expect(violationsOf({ life: SHORT, untilMs, also: keepAliveReceived('1', '7') })).toEqual([]);
  expect(
    violationsOf({ life: SHORT, untilMs: untilMs + 1000 + ELECTION_MS, also: keepAliveReceived('1', '7') }),
  ).toHaveLength(1);
  expect(violationsOf({ life: SHORT, untilMs, also: keepAliveReceived('2', '7') })).toHaveLength(1);
  expect(violationsOf({ life: SHORT, untilMs, also: keepAliveReceived('1', '8') })).toHaveLength(1);
});

it('the lease expiry checker does not report a lease as overdue while the leader is handling a keepalive for it', () => {
  const untilMs = SINCE_MS + CHECKPOINT_MS + 5000;
  const opened = (lateness: LeaseLateness): void => lateness.opened('1', '7');
  expect(violationsOf({ life: SHORT, untilMs, also: opened })).toEqual([]);
  const closed = (lateness: LeaseLateness): void => {
    opened(lateness);
    lateness.closed('1', '7', 1500);
  };
  expect(violationsOf({ life: SHORT, untilMs, also: closed })).toHaveLength(1);
  const startsAnew = (lateness: LeaseLateness): void => {
    opened(lateness);
    lateness.memberStarted('1');
  };
  expect(violationsOf({ life: SHORT, untilMs, also: startsAnew })).toHaveLength(1);
});

it('the lease expiry checker expects the full TTL again after a keepalive clears the checkpointed remaining TTL', () => {
  const life = { ...SHORT, checkpoints: [note(500, 9, 1), note(0, 31, 2)] };
  expect(violationsOf({ life, untilMs: 3110 + CHECKPOINT_MS + LATE_MS - 200 })).toEqual([]);
  expect(violationsOf({ life, untilMs: 3110 + CHECKPOINT_MS + LATE_MS })).toEqual([
    expect.stringContaining('was due at 5110 ms'),
  ]);
});

it('the lease expiry checker gives a paused leader time to expire an overdue lease after it resumes', () => {
  const resumed = (lateness: LeaseLateness): void => lateness.resumed(2, 4500);
  expect(violationsOf({ life: SHORT, untilMs: 4500 + LATE_MS - 200, also: resumed })).toEqual([]);
  expect(violationsOf({ life: SHORT, untilMs: 4500 + LATE_MS, also: resumed })).toHaveLength(1);
});

it('the lease expiry checker requires a TTL checkpoint for a long lease without keepalives', () => {
  const life = { ttlMs: 60_000 };
  // 2.5 checkpoint intervals, plus one slack before and one after the entry that proves they have passed.
  const untilMs = SINCE_MS + 2.5 * CHECKPOINT_MS + 2 * SLACK_MS + 300;
  expect(violationsOf({ life, untilMs: untilMs - 200 })).toEqual([]);
  expect(violationsOf({ life, untilMs })).toEqual([expect.stringContaining('the checkpoint has 60000 ms')]);
  expect(violationsOf({ life: { ...life, checkpoints: [note(58_000, 40, 2)] }, untilMs })).toEqual([]);
  const keepAliveReceived = (lateness: LeaseLateness): void => lateness.keepAliveReceived('1', '7', untilMs - 2000);
  expect(violationsOf({ life, untilMs, also: keepAliveReceived })).toEqual([]);
});
