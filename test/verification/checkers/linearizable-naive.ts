/** A brute-force reference for the linearizability checker, which tries every order. Only feasible for a few calls. */
import { KvSpec } from './kv-spec.ts';
import type { Answer, Operation } from './operation.ts';

/** Returns whether a single-key history is linearizable. Comparisons must not depend on specific revisions. */
export function hasOrder(history: readonly Operation[], spec = new KvSpec()): boolean {
  if (!history.some(isAnswered)) return true;
  return history.some((next) => {
    if (history.some((other) => isBefore(other, next))) return false;
    const { revision } = spec;
    const found =
      happens(next, spec) &&
      hasOrder(
        history.filter((other) => other !== next),
        spec,
      );
    spec.moveTo(revision);
    return found;
  });
}

/** Returns whether `a` must precede `b`. A client's calls are ordered even if their timestamps are equal. */
function isBefore(a: Operation, b: Operation): boolean {
  if (!isAnswered(a) || a === b) return false;
  return a.endMs < b.startMs || (a.client === b.client && a.endMs === b.startMs && a.startMs < b.startMs);
}

function isAnswered({ outcome }: Operation): boolean {
  return outcome.kind === 'ok';
}

function happens({ call, outcome }: Operation, spec: KvSpec): boolean {
  if (call.kind === 'compact') return false;
  const answer = call.kind === 'range' ? spec.range(call) : spec.apply(call);
  return outcome.kind !== 'ok' || (typeof answer !== 'string' && valuesIn(answer) === valuesIn(outcome.answer));
}

/** Formats a response without its revisions, for comparison. */
function valuesIn(answer: Answer): string {
  switch (answer.kind) {
    case 'range':
      return `shows ${answer.kvs.map(({ value }) => value).join()}`;
    case 'deleteRange':
      return `deleted ${answer.deleted}`;
    case 'txn':
      return [answer.succeeded, ...answer.results.map(valuesIn)].join('; ');
    case 'leaseEnd':
      return `ended ${answer.keys.join()}`;
    case 'put':
    case 'compact':
      return answer.kind;
  }
}
