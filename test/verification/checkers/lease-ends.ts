/** Converts lease expiries and revocations from the log into operations of a key-value history. */
import type { LeaseLife } from './lease-life.ts';
import type { Operation } from './operation.ts';

/** The client ID of operations that the store performs by itself. */
export const logClient = -2;

/** Returns one operation for each lease end that deleted keys, in log order. */
export function endsFrom(lives: readonly LeaseLife[]): readonly Operation[] {
  const ends = lives.flatMap(({ id, ended }) =>
    ended === undefined || ended.keys.length === 0 ? [] : [{ id, ended }],
  );
  return ends
    .sort((a, b) => a.ended.revision - b.ended.revision)
    .map(({ id, ended: { revision, keys, atMs } }) => ({
      client: logClient,
      member: 'the log',
      call: { kind: 'leaseEnd', lease: id },
      outcome: { kind: 'ok', revision, answer: { kind: 'leaseEnd', keys } },
      // The operation is instantaneous: no earlier read can see it, and every later read must.
      startMs: atMs,
      endMs: atMs,
    }));
}
