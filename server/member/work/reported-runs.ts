/** Turns the outcomes that clients report into the runs of their pieces of work. */
import type { FailingWork } from './failing-work.ts';
import { type ReportedOutcome, pieceOf } from './outcome.ts';
import { ownershipOf, type Piece, type PieceState } from './piece.ts';

const STALLED = 'the callback stalled';

export function recordRun(failing: FailingWork, state: PieceState, outcome: ReportedOutcome, now: number): void {
  const piece = pieceOf(outcome);
  if (piece === undefined) return;
  const { kind, token, count, durationMs, delayMs = 0, client, error } = outcome;
  const run = { token, startedAt: now - durationMs, endedAt: now, delayMs };
  switch (kind) {
    case 'term-failed':
      return failing.add(piece, { ...run, end: 'error' }, { client, error });
    case 'partition-failed':
      return failing.add(piece, { ...run, end: 'error', failures: count }, { client, error });
    case 'term-returned':
    case 'partition-returned':
      return failing.add(piece, { ...run, end: 'return' });
    // The client reports the duration and the error of a stalled term as `term-failed`.
    case 'lock-stalled':
      return failing.add(piece, { ...run, end: 'stall', delayMs: lockDelayMs(state, piece, token) });
    case 'term-hanging':
      return failing.add(piece, { ...run, end: 'stall', delayMs: lockDelayMs(state, piece, token) }, { client, error });
    case 'partition-stalled': {
      const startedAt = now - state.ageOf(token);
      return failing.addLast(piece, { ...run, startedAt, end: 'stall' }, { client, error: STALLED });
    }
    // The member reads the stored failures of a work set instead.
    case 'item-failed':
    case 'item-returned':
    case 'item-stalled':
    case 'job-stalled':
    case 'job-hanging':
    case 'feed-failed':
    case 'waits-timed-out':
    case 'rows-held':
      return;
  }
}

/** A stalled leader keeps its term until its `lockDelay` has passed. */
function lockDelayMs(state: PieceState, piece: Piece, token: number): number {
  const ownership = ownershipOf(state, piece);
  return ownership !== undefined && ownership.token === token ? ownership.lockDelayMs : 0;
}
