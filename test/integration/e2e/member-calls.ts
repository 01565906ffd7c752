/** Sends calls in the checkers' format to a member, and converts each response or error to an Outcome. */
import type { Answer, Call, Outcome } from '../../verification/checkers/operation.ts';
import type { MemberClient } from '../../harness/cluster-client.ts';
import { CallError } from '../../harness/cluster-outcome.ts';

/** A member, or a fake one in the workload's own tests. */
export interface CallTarget {
  readonly name: string;
  readonly client: Pick<MemberClient, 'put' | 'range' | 'txn'>;
}

/** The calls that the workload sends. It never deletes or compacts, so every write can be read back at the end. */
export type SentCall = Exclude<Call, { kind: 'compact' | 'deleteRange' }>;

/** Sends a call and returns its outcome. gRPC errors become outcomes; only other errors reject. */
export function send(target: CallTarget, call: SentCall, timeoutMs: number): Promise<Outcome> {
  return answerTo(target, call, timeoutMs).catch(outcomeFromError);
}

async function answerTo({ client }: CallTarget, call: SentCall, timeoutMs: number): Promise<Outcome> {
  switch (call.kind) {
    case 'put': {
      const { revision } = await client.put(call.key, call.value, timeoutMs);
      return ok(revision, { kind: 'put' });
    }
    case 'range': {
      const query = { ...call, serializable: call.read === 'serializable' };
      const { revision, kvs, more, count } = await client.range(query, timeoutMs);
      return ok(revision, { kind: 'range', kvs, more, count });
    }
    case 'txn': {
      const { revision, succeeded, results } = await client.txn(call, timeoutMs);
      return ok(revision, { kind: 'txn', succeeded, results });
    }
  }
}

function ok(revision: number, answer: Answer): Outcome {
  return { kind: 'ok', revision, answer };
}

/** Maps etcd's error messages to the error codes that the checkers use. */
const codes: Readonly<Record<string, string>> = {
  'etcdserver: mvcc: required revision has been compacted': 'COMPACTED',
  'etcdserver: mvcc: required revision is a future revision': 'FUTURE_REVISION',
};

function outcomeFromError(error: unknown): Outcome {
  if (error instanceof CallError) return { kind: error.outcome, code: codes[error.text] ?? error.message };
  throw error;
}
