/**
 * The contents of one member's store, read at the end of a run after all activity has stopped. They resolve
 * indeterminate calls, and expose a member that lost a write or holds a value that no client wrote.
 */
import type { KeyValue, Operation } from './operation.ts';

export interface FinalHistory {
  /** The store revision of the member. */
  readonly revision: number;
  /** All key-values at `revision`, sorted by key. */
  readonly current: readonly KeyValue[];
  /** Any earlier versions that were also read, including those of deleted keys. May be empty. */
  readonly past: readonly KeyValue[];
}

/** The client ID of the final reads, which are ordered after all other operations. */
export const finalClient = -1;

/** Converts the final store contents into equivalent read operations. */
export function readsFrom({ revision, current, past }: FinalHistory): readonly Operation[] {
  const all = { key: '\0', rangeEnd: '\0', revision: 0, limit: 0 };
  return [
    { ...read(revision, current), call: { kind: 'range', ...all, read: 'linearizable' } },
    ...past.map((kv): Operation => {
      const one = { key: kv.key, revision: 0, limit: 0 };
      return { ...read(kv.modRevision, [kv]), call: { kind: 'range', ...one, read: 'serializable' } };
    }),
  ];
}

function read(revision: number, kvs: readonly KeyValue[]): Omit<Operation, 'call'> {
  const answer = { kind: 'range', kvs, more: false, count: kvs.length } as const;
  const outcome = { kind: 'ok', revision, answer } as const;
  return { client: finalClient, member: 'final', startMs: Infinity, endMs: Infinity, outcome };
}
