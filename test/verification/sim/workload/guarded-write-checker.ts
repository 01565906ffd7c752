/**
 * Checks the SDK's outcomes of guarded transactions against the log. A success was applied at the reported revision, a
 * FENCED transaction is in the log without effect, and a locally rejected one is not in the log.
 */
import type { QuorateError } from '../../../../client/core/quorate-error.ts';
import type { Operation } from '../../checkers/operation.ts';
import type { GuardedTxn, HeldRecords } from '../world/workload-deps.ts';
import type { Findings } from './findings.ts';

type GuardedOutcome =
  | { readonly kind: 'ok'; readonly endMs: number; readonly revision: number }
  | { readonly kind: 'rejected'; readonly error: Pick<QuorateError, 'code' | 'outcome'> };

export interface GuardedCall {
  readonly who: string;
  readonly client: number;
  readonly process: string;
  readonly value: string;
  readonly startMs: number;
  /** The outcome that the SDK reported, or undefined if it reported none. */
  reported: GuardedOutcome | undefined;
}

/** The base of the synthetic client IDs for unacknowledged writes that are found in the log. */
const FOUND_CLIENT = 3_000_000;
/** Errors that the client raises locally, without sending the transaction. */
const HERE: ReadonlySet<string> = new Set(['GRANT_LOST', 'LEASE_AT_RISK']);

export class GuardedWriteChecker {
  readonly #asks: GuardedCall[] = [];

  add(ask: GuardedCall): void {
    this.#asks.push(ask);
  }

  /** Returns the applied transactions as key-value operations. No call may be pending. */
  writes(held: HeldRecords, nowMs: number): readonly Operation[] {
    return this.#asks.flatMap((ask) => {
      const txn = held.guardedTxn(ask.value);
      return txn === undefined || txn.puts.length === 0 ? [] : [asWrite(ask, txn, nowMs)];
    });
  }

  judge(held: HeldRecords, findings: Findings): void {
    for (const { who, value, reported } of this.#asks) {
      const txn = held.guardedTxn(value);
      const complaint = complaintAbout(reported, txn);
      if (complaint === undefined) continue;
      const is = txn === undefined ? 'never came' : `came at ${txn.revision}, ${txn.puts.length} puts`;
      findings.add('sdk-guarded', `${who}: ${complaint}, and the log says that ${value} ${is}`);
    }
  }
}

function complaintAbout(reported: GuardedOutcome | undefined, txn: GuardedTxn | undefined): string | undefined {
  if (reported === undefined) return undefined;
  const tookEffect = txn !== undefined && txn.puts.length > 0;
  if (reported.kind === 'ok') {
    return tookEffect && txn.revision === reported.revision
      ? undefined
      : `the SDK reported revision ${reported.revision}`;
  }
  const { code, outcome } = reported.error;
  return isValid(reported.error, tookEffect, txn !== undefined) ? undefined : `the SDK reported ${code}, ${outcome}`;
}

function isValid(
  { code, outcome }: Pick<QuorateError, 'code' | 'outcome'>,
  tookEffect: boolean,
  came: boolean,
): boolean {
  if (code === 'FENCED') return outcome === 'notApplied' && came && !tookEffect;
  if (HERE.has(code)) return outcome === 'notApplied' && !came;
  return outcome === 'unknown' || tookEffect === (outcome === 'applied');
}

function asWrite(
  { client, process, startMs, reported }: GuardedCall,
  { revision, puts }: GuardedTxn,
  nowMs: number,
): Operation {
  const isAcknowledged = reported?.kind === 'ok';
  return {
    // An unacknowledged write may overlap the client's later calls, so it gets its own client ID.
    client: isAcknowledged ? client : FOUND_CLIENT + revision,
    member: process,
    call: {
      kind: 'txn',
      compares: [],
      success: puts.map(({ key, value }) => ({ kind: 'put', key, value })),
      failure: [],
    },
    outcome: {
      kind: 'ok',
      revision,
      answer: { kind: 'txn', succeeded: true, results: puts.map(() => ({ kind: 'put' }) as const) },
    },
    startMs,
    endMs: isAcknowledged ? reported.endMs : nowMs,
  };
}
