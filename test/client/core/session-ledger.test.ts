import { describe, expect, it } from 'vitest';
import type { Outcome } from '../../../client/core/outcome.ts';
import { LedgerEntry, type Refusal, SessionLedger } from '../../../client/core/session-ledger.ts';

class Entry extends LedgerEntry {
  readonly frameBytesMax = 10;
  override readonly isLongPoll: boolean;
  readonly name: string;
  readonly isWrite: boolean;

  constructor(name: string, isWrite = true) {
    super();
    this.name = name;
    this.isWrite = isWrite;
    this.isLongPoll = name.startsWith('patient');
  }
}

const never = 1_000_000;
const text = { message: '', detail: '', revision: 0 };
const passing: Refusal = { ...text, code: 'NO_LEADER', outcome: 'notApplied', retryable: true };
const gap: Refusal = { ...text, code: 'SEQUENCE_GAP', outcome: 'notApplied', retryable: true };
const final: Refusal = { ...text, code: 'LEASE_NOT_FOUND', outcome: 'notApplied', retryable: false };

function begun(limits: { windowReplies?: number; requestsInFlight?: number } = {}): SessionLedger<Entry> {
  const ledger = new SessionLedger<Entry>({ below: (bound) => bound - 1 });
  ledger.begin({ windowReplies: 8, requestsInFlight: 100, ...limits });
  return ledger;
}

function submitted(ledger: SessionLedger<Entry>, ...names: readonly string[]): readonly Entry[] {
  const entries = names.map((name) => new Entry(name, !/^[rp]/.test(name)));
  for (const entry of entries) ledger.submit(entry);
  return entries;
}

/** Takes the next requests, and returns the name, request number and sequence number of each. */
const sent = (ledger: SessionLedger<Entry>, now = 0, bytesMax = never): readonly string[] =>
  ledger
    .take(now, bytesMax)
    .map(({ name, number, sequence, isVoid }) => `${isVoid ? 'void of ' : ''}${name} #${number} s${sequence}`);

describe("SessionLedger (the SDK's record of pending requests)", () => {
  it('numbers all requests to match their replies, and numbers writes separately to order them', () => {
    const ledger = begun();
    submitted(ledger, 'a', 'r', 'b');
    expect(sent(ledger)).toEqual(['a #1 s1', 'b #2 s2', 'r #3 s0']);
    expect(ledger.answered(2)?.name).toBe('b');
    expect(ledger.settled).toBe(0);
    expect(ledger.answered(1)?.name).toBe('a');
    expect(ledger.settled).toBe(2);
    expect(ledger.answered(1)).toBeUndefined();
  });

  it("limits in-flight writes to the size of the server's reply cache, without blocking reads", () => {
    const ledger = begun({ windowReplies: 2 });
    submitted(ledger, 'a', 'b', 'c', 'r');
    expect(sent(ledger)).toEqual(['a #1 s1', 'b #2 s2', 'r #3 s0']);
    ledger.answered(2);
    expect(sent(ledger)).toEqual([]);
    ledger.answered(1);
    expect(sent(ledger)).toEqual(['c #4 s3']);
  });

  it('batches requests within the count and size limits, and sends an oversized request alone', () => {
    const ledger = begun({ requestsInFlight: 3 });
    submitted(ledger, 'a', 'b', 'c', 'd');
    expect(sent(ledger, 0, 1)).toEqual(['a #1 s1']);
    expect(sent(ledger, 0, 20)).toEqual(['b #2 s2', 'c #3 s3']);
    expect(sent(ledger)).toEqual([]);
  });

  it('lets long-polling requests use at most half of the in-flight limit', () => {
    const ledger = begun({ requestsInFlight: 4 });
    submitted(ledger, 'patient1', 'patient2', 'patient3', 'r');
    expect(sent(ledger)).toEqual(['r #1 s0', 'patient1 #2 s0', 'patient2 #3 s0']);
    expect(ledger.isReplyDue).toBe(true);
    ledger.answered(1);
    expect([sent(ledger), ledger.isReplyDue, ledger.waitingCount]).toEqual([[], false, 1]);
    ledger.streamLost();
    ledger.resume({ requestsInFlight: 4 });
    submitted(ledger, 'r');
    expect(sent(ledger)).toEqual(['r #4 s0', 'patient3 #5 s0', 'patient1 #6 s0']);
    ledger.answered(5);
    expect(sent(ledger)).toEqual(['patient2 #7 s0']);
  });

  it('resends pending requests after a reconnect, in order and with the same sequence numbers', () => {
    const ledger = begun();
    const [a, b] = submitted(ledger, 'a', 'b', 'r');
    sent(ledger);
    ledger.answered(1);
    ledger.streamLost();
    submitted(ledger, 'c');
    ledger.resume({ requestsInFlight: 100 });
    expect(sent(ledger)).toEqual(['b #4 s2', 'r #5 s0', 'c #6 s3']);
    expect([a?.outcome, b?.outcome]).toEqual(['notApplied', 'unknown']);
    expect(b?.attempts).toBe(2);
  });

  it('holds back all writes, but not reads, during the backoff after a retryable error', () => {
    const ledger = begun();
    submitted(ledger, 'a');
    sent(ledger);
    expect(ledger.refused(1, passing, 1_000).verdict).toBe('again');
    submitted(ledger, 'b', 'r');
    expect(ledger.backoffUntil).toBe(1_050);
    expect(sent(ledger, 1_049)).toEqual(['r #2 s0']);
    expect(sent(ledger, 1_050)).toEqual(['a #3 s1', 'b #4 s2']);
  });

  it('resends a write without backoff if a new leader has dropped its proposal', () => {
    const ledger = begun();
    submitted(ledger, 'a');
    sent(ledger);
    ledger.refused(1, { ...passing, code: 'PROPOSAL_DROPPED' }, 1_000);
    expect(sent(ledger, 1_000)).toEqual(['a #2 s1']);
  });

  it('increases the backoff once for a batch of rejected writes', () => {
    const ledger = begun();
    submitted(ledger, 'a', 'b', 'c');
    sent(ledger);
    for (const number of [1, 2, 3]) ledger.refused(number, passing, 0);
    expect(ledger.backoffUntil).toBe(50);
    sent(ledger, 50);
    for (const number of [4, 5, 6]) ledger.refused(number, passing, 50);
    expect(ledger.backoffUntil).toBe(150);
  });

  it('resends two writes in their original order if the second reached the leader without the first', () => {
    const ledger = begun();
    submitted(ledger, 'a', 'b');
    sent(ledger);
    // Write b fails with a gap because write a was lost on its way to the leader. Write a has no reply yet.
    ledger.refused(2, gap, 0);
    expect(sent(ledger)).toEqual([]);
    ledger.refused(1, passing, 0);
    expect(sent(ledger, 50)).toEqual(['a #3 s1', 'b #4 s2']);
  });

  it('preserves write order: if write 2 fails permanently, write 3 is resent only after write 1 completes', () => {
    const ledger = begun();
    const [, b] = submitted(ledger, 'a', 'b', 'c');
    sent(ledger);
    expect(ledger.refused(2, final, 0)).toEqual({ verdict: 'rejected', entry: b });
    expect(b?.outcome).toBe('notApplied');
    ledger.refused(3, gap, 0);
    expect(sent(ledger)).toEqual([]);
    ledger.answered(1);
    expect(ledger.settled).toBe(2);
    expect(sent(ledger)).toEqual(['c #4 s3']);
  });

  it('rejects a read immediately on a non-retryable error', () => {
    const ledger = begun();
    const [r] = submitted(ledger, 'r');
    sent(ledger);
    expect(ledger.refused(1, final, 0)).toEqual({ verdict: 'rejected', entry: r });
  });

  it('treats a write that fails with REPLY_TOO_LARGE as applied, since only its response is missing', () => {
    const ledger = begun();
    const [a] = submitted(ledger, 'a');
    sent(ledger);
    ledger.streamLost();
    sent(ledger);
    ledger.refused(2, { ...text, code: 'REPLY_TOO_LARGE', outcome: 'applied', retryable: false }, 0);
    expect(a?.outcome).toBe('applied');
    expect(ledger.settled).toBe(1);
  });
});

describe("abandoning a request in the SDK's exactly-once session", () => {
  const outcomes = (ledger: SessionLedger<Entry>, ...entries: readonly Entry[]): readonly Outcome[] =>
    entries.map((entry) => ledger.giveUp(entry));

  it('drops an unsent request with the outcome `notApplied`', () => {
    const ledger = begun();
    expect(outcomes(ledger, ...submitted(ledger, 'a', 'r'))).toEqual(['notApplied', 'notApplied']);
    expect(sent(ledger)).toEqual([]);
    expect(ledger.takeCancels()).toEqual([]);
  });

  it('replaces a sent write with a no-op that has the same sequence number', () => {
    const ledger = begun();
    const [a] = submitted(ledger, 'a', 'b') as [Entry, Entry];
    sent(ledger);
    expect(ledger.giveUp(a)).toBe('unknown');
    expect(ledger.takeCancels()).toEqual([1]);
    expect(ledger.takeCancels()).toEqual([]);
    expect(sent(ledger)).toEqual(['void of a #3 s1']);
    ledger.answered(2);
    expect(ledger.settled).toBe(0);
    expect(ledger.answered(3)).toBe(a);
    expect(ledger.settled).toBe(2);
  });

  it('ignores a late error for the write, and waits until its cancellation is confirmed', () => {
    const ledger = begun();
    const [a] = submitted(ledger, 'a') as [Entry];
    sent(ledger);
    ledger.giveUp(a);
    sent(ledger);
    expect(ledger.refused(1, passing, 0).verdict).toBe('ignored');
    expect(ledger.answered(2)).toBe(a);
    expect(ledger.settled).toBe(1);
    expect(ledger.inFlightCount).toBe(0);
  });

  it('sends the cancellation of a write even if an error for that write arrives in the meantime', () => {
    const ledger = begun();
    const [a] = submitted(ledger, 'a') as [Entry];
    sent(ledger);
    ledger.giveUp(a);
    expect(ledger.refused(1, final, 0).verdict).toBe('ignored');
    expect(sent(ledger)).toEqual(['void of a #2 s1']);
  });

  it('resends the no-op that cancels an abandoned write after a reconnect', () => {
    const ledger = begun();
    const [a] = submitted(ledger, 'a') as [Entry];
    sent(ledger);
    ledger.giveUp(a);
    sent(ledger);
    ledger.streamLost();
    ledger.resume({ requestsInFlight: 100 });
    expect(sent(ledger)).toEqual(['void of a #3 s1']);
  });

  it('sends no cancellation for a write whose attempts were all rejected', () => {
    const ledger = begun();
    const [a] = submitted(ledger, 'a') as [Entry];
    sent(ledger);
    ledger.refused(1, passing, 0);
    expect(ledger.giveUp(a)).toBe('notApplied');
    expect(ledger.settled).toBe(1);
    submitted(ledger, 'b');
    expect(sent(ledger, 50)).toEqual(['b #2 s2']);
  });

  it('cancels a sent read on the server, with the outcome `notApplied`', () => {
    const ledger = begun();
    const [r] = submitted(ledger, 'r') as [Entry];
    sent(ledger);
    expect(ledger.giveUp(r)).toBe('notApplied');
    expect(ledger.takeCancels()).toEqual([1]);
    expect(ledger.inFlightCount).toBe(0);
  });

  it('does not let abandoned requests accumulate in the queues', () => {
    const ledger = begun();
    for (let count = 0; count < 5_000; count += 1) {
      ledger.giveUp(submitted(ledger, count % 2 === 0 ? 'a' : 'r')[0] as Entry);
    }
    expect(ledger.waitingCount).toBeLessThan(2_000);
  });
});

describe('an exactly-once write whose first attempt is lost and whose retry is rejected', () => {
  /** Returns a write whose first attempt was lost, and whose second attempt failed permanently. */
  function lostThenRejected(): { readonly ledger: SessionLedger<Entry>; readonly a: Entry } {
    const ledger = begun();
    const [a] = submitted(ledger, 'a') as [Entry];
    sent(ledger);
    ledger.streamLost();
    ledger.resume({ requestsInFlight: 100 });
    sent(ledger);
    expect(ledger.refused(2, final, 0).verdict).toBe('again');
    expect(sent(ledger)).toEqual(['void of a #3 s1']);
    return { ledger, a };
  }

  it('fails only after the server confirms that the lost attempt is canceled', () => {
    const { ledger, a } = lostThenRejected();
    expect(ledger.answered(3)).toBe(a);
    expect(a.refusal).toEqual(final);
    expect(ledger.settled).toBe(1);
  });

  it("is reported as not applied if the request to cancel it fails with the retry's error", () => {
    const { ledger, a } = lostThenRejected();
    expect(ledger.refused(3, final, 0)).toEqual({ verdict: 'rejected', entry: a });
    expect(a.outcome).toBe('notApplied');
  });

  it('has an unknown outcome if the request to cancel it fails with an unrelated error', () => {
    const { ledger, a } = lostThenRejected();
    expect(ledger.refused(3, { ...final, code: 'UNIMPLEMENTED' }, 0)).toEqual({ verdict: 'rejected', entry: a });
    expect(a.outcome).toBe('unknown');
  });

  it('has an unknown outcome if the caller stops waiting', () => {
    const { ledger, a } = lostThenRejected();
    expect(ledger.giveUp(a)).toBe('unknown');
    expect(a.refusal).toBeUndefined();
  });
});

describe("the expiry of the SDK's exactly-once session", () => {
  it('marks possibly applied writes as `unknown`, and moves other requests to the new session', () => {
    const ledger = begun();
    const [a, b, c] = submitted(ledger, 'a', 'b', 'c', 'r') as [Entry, Entry, Entry, Entry];
    sent(ledger);
    ledger.answered(1);
    ledger.refused(3, gap, 0);
    submitted(ledger, 'd');
    expect(ledger.refused(2, { ...text, code: 'SESSION_EXPIRED', outcome: 'notApplied', retryable: false }, 0)).toEqual(
      {
        verdict: 'expired',
      },
    );
    expect(ledger.expired()).toEqual([b]);
    expect([a.outcome, b.outcome, c.outcome]).toEqual(['notApplied', 'unknown', 'notApplied']);
    ledger.begin({ windowReplies: 8, requestsInFlight: 100 });
    expect(sent(ledger)).toEqual(['r #5 s0', 'c #6 s1', 'd #7 s2']);
  });

  it('discards the pending cancellations of writes that their callers abandoned', () => {
    const ledger = begun();
    const [a] = submitted(ledger, 'a') as [Entry];
    sent(ledger);
    ledger.giveUp(a);
    expect(ledger.expired()).toEqual([]);
    expect(ledger.waitingCount).toBe(0);
  });
});
