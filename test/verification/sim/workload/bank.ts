/** The invariant of the bank workload: every read of all accounts shows the same total balance. */
import type { Operation, RangeAnswer } from '../../checkers/operation.ts';
import type { Findings } from './findings.ts';
import { payloadOf } from './values.ts';

export const OPENING_BALANCE = 100;

export function balanceOf(value: string): number {
  return Number(payloadOf(value));
}

/** Checks the total if the operation is an unlimited range over exactly the accounts of one bank. */
export function checkSum({ client, member, call, outcome }: Operation, accounts: number, findings: Findings): void {
  if (call.kind !== 'range' || call.limit > 0 || !/^b\.\d+\.$/.test(call.key)) return;
  if (outcome.kind !== 'ok' || outcome.answer.kind !== 'range') return;
  const { kvs } = outcome.answer;
  if (kvs.length === 0 || (kvs.length === accounts && sumOf(kvs) === accounts * OPENING_BALANCE)) return;
  const message = `c${client} saw ${kvs.length} of ${accounts} accounts of ${call.key} with ${sumOf(kvs)} in all`;
  findings.add('bank', `${message} at ${member}, revision ${outcome.revision}`);
}

function sumOf(kvs: RangeAnswer['kvs']): number {
  return kvs.reduce((sum, { value }) => sum + balanceOf(value), 0);
}
