/** Adapts the history of a cluster that continues the revisions of a previous one: it starts with a full compaction. */
import type { Answer, Operation } from '../../checkers/operation.ts';
import { logClient } from '../../checkers/lease-ends.ts';

export function afterOlderCluster(history: readonly Operation[], firstRevision: number): readonly Operation[] {
  if (firstRevision === 1) return history;
  const compaction: Operation = {
    client: logClient,
    member: 'the older cluster',
    call: { kind: 'compact', revision: firstRevision },
    outcome: { kind: 'ok', revision: firstRevision, answer: { kind: 'compact' } },
    startMs: 0,
    endMs: 0,
  };
  return [compaction, ...history.filter((operation) => !isOfNewcomer(operation))];
}

/** Detects a serializable read or read-only transaction that a joining member served from its still empty store. */
function isOfNewcomer({ call, outcome }: Operation): boolean {
  if (outcome.kind !== 'ok' || outcome.revision !== 1) return false;
  const { answer } = outcome;
  if (answer.kind === 'txn') return answer.results.every(isEmpty);
  return call.kind === 'range' && call.read === 'serializable' && isEmpty(answer);
}

function isEmpty(answer: Answer): boolean {
  return answer.kind === 'range' && answer.kvs.length === 0;
}
