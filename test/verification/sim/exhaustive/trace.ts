/** Formats a counterexample as a readable trace. */
import { describeMessage } from '../../../server/raft/describe.ts';
import { describeInput } from './input.ts';
import type { MemberGraph, MemberState } from './member-graph.ts';
import type { Action, Violation } from './search.ts';

export function formatViolation(graph: MemberGraph, violation: Violation): readonly string[] {
  const steps = violation.path.flatMap((action, place) => formatAction(graph, action, place + 1));
  return [...steps, `Broken: ${violation.message}`];
}

function formatAction(
  graph: MemberGraph,
  { before, inputNumber, isDuplicate }: Action,
  number: number,
): readonly string[] {
  const input = graph.inputs[inputNumber];
  if (input === undefined) return [];
  const { to, sent } = graph.step(before, inputNumber);
  const stays = isDuplicate ? ', which will come again' : '';
  return [
    `${String(number).padStart(3)}. ${before.id} ${describeInput(input)}${stays}`,
    ...formatChange(before, to).map((change) => `       ${change}`),
    ...sent.map((message) => `       sends ${describeMessage(graph.message(message))}`),
  ];
}

function formatChange(before: MemberState, to: MemberState): readonly string[] {
  const changes: string[] = [];
  if (before.role !== to.role || before.term !== to.term) changes.push(`is ${to.role} in term ${to.term}`);
  if (before.log !== to.log) changes.push(`log: ${to.log.entries.join(', ')}`);
  if (before.commitIndex < to.commitIndex) changes.push(`knows ${to.commitIndex} to be committed`);
  return changes;
}
