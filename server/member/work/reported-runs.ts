/** Turns the outcomes that clients report into the runs of their pieces of work. */
import { decodeWorker, WORKERS } from '#common/recipes/sets.js';
import type { FailingWork } from './failing-work.js';
import { type ReportedOutcome, pieceOf } from './outcome.js';
import { RESERVED_MS } from './partitions-check.js';
import { ownershipOf, type Piece, type PieceState } from './piece.js';
import { keysUnder, recordOf } from './work-state.js';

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
    case 'item-failed':
      return failing.add(piece, { ...run, end: 'error', failures: count }, { client, error });
    case 'term-returned':
    case 'partition-returned':
    case 'item-returned':
      return failing.add(piece, { ...run, end: 'return' });
    // The client reports the duration and the error of a stalled term as `term-failed`.
    case 'lock-stalled':
      return failing.add(piece, { ...run, end: 'stall', delayMs: lockDelayMs(state, piece, token) });
    case 'term-hanging':
      return failing.add(piece, { ...run, end: 'stall', delayMs: lockDelayMs(state, piece, token) }, { client, error });
    case 'partition-stalled':
    case 'item-stalled': {
      const times = { startedAt: now - state.ageOf(token), delayMs: outcome.delayMs ?? rebalanceMs(state, piece) };
      return failing.addLast(piece, { ...run, ...times, end: 'stall' }, { client, error: STALLED });
    }
    case 'job-stalled':
    case 'waits-timed-out':
      return;
  }
}

/** A stalled leader keeps its term until its `lockDelay` has passed. */
function lockDelayMs(state: PieceState, piece: Piece, token: number): number {
  const ownership = ownershipOf(state, piece);
  return ownership !== undefined && ownership.token === token ? ownership.lockDelayMs : 0;
}

/** A worker of 0.9.0 does not report its `rebalanceDelay`, and its record shows only whether it has one. */
function rebalanceMs(state: PieceState, { name }: Piece): number {
  const [worker] = keysUnder(state, `${name}/${WORKERS}`, 1);
  return decodeWorker(recordOf(worker))?.expected === undefined ? 0 : RESERVED_MS;
}
