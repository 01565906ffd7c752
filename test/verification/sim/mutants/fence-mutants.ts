/** Mutants of the SQL functions that enforce a fence. Their tests need PostgreSQL. */
import type { Mutant } from './mutant.ts';

const CLAIMS = 'client/integrations/fence/postgres-claims.ts';
const RECORDS = 'client/integrations/fence/postgres-records.ts';
const TEST = 'test/client/integrations/fence/postgres-functions.gate.long.test.ts';
const MODEL = {
  file: 'test/client/integrations/fence/postgres-model.gate.long.test.ts',
  title: 'agree on random steps',
};

export const FENCE_MUTANTS: readonly Mutant[] = [
  {
    name: 'quorate_claim accepts a stale token',
    hazard: 'A former holder commits after its successor has claimed the fence.',
    test: { file: TEST, title: 'a stale token' },
    replacements: [{ file: CLAIMS, find: ' WHERE mark.token <= excluded.token', replace: '' }],
  },
  {
    name: 'quorate_guard accepts an earlier claim',
    hazard: 'A pooled connection writes with the claim of its previous transaction.',
    test: { file: TEST, title: 'a claim of an earlier transaction' },
    replacements: [{ file: RECORDS, find: 'entries || entry, true)', replace: 'entries || entry, false)' }],
  },
  {
    name: 'quorate_claim never raises the mark',
    hazard: 'A former holder commits after its successor.',
    test: { file: TEST, title: 'a token below that of the last claim' },
    replacements: [{ file: CLAIMS, find: 'SET token = excluded.token', replace: 'SET token = mark.token' }],
  },
  {
    name: 'a claim counts for a prefix of its name',
    hazard: 'A write passes with the claim of another fence.',
    test: { file: TEST, title: 'a longer name in the same setting' },
    replacements: [{ file: RECORDS, find: "'hex') || '>'", replace: "'hex')" }],
  },
  {
    name: 'a claim replaces the others in its setting',
    hazard: 'A transaction with many claims is rejected.',
    test: { file: TEST, title: 'more claims than settings' },
    replacements: [{ file: RECORDS, find: 'entries || entry,', replace: 'entry,' }],
  },
  {
    name: 'quorate_claim bypasses the gate',
    hazard: 'New shared claims starve a successor.',
    test: { file: TEST, title: 'lacks the commit of a shared claim' },
    replacements: [{ file: CLAIMS, find: '${CHECK_ARGUMENTS}${OUTLAST_SHARED_CLAIMS}', replace: '${CHECK_ARGUMENTS}' }],
  },
  {
    name: 'quorate_claim_shared bypasses the gate',
    hazard: 'New shared claims overtake a waiting successor.',
    test: MODEL,
    replacements: [{ file: CLAIMS, find: 'EXIT WHEN pg_try_advisory_xact_lock_shared(gate);', replace: 'EXIT;' }],
  },
  {
    name: 'quorate_maintenance resets the mark',
    hazard: 'A former holder commits after a manual correction.',
    test: MODEL,
    replacements: [{ file: CLAIMS, find: 'SET token = mark.token', replace: 'SET token = 0' }],
  },
  {
    name: 'the maintenance of all fences admits shared claims',
    hazard: 'A holder overwrites a migration.',
    test: MODEL,
    replacements: [{ file: CLAIMS, find: 'IN EXCLUSIVE MODE;', replace: 'IN SHARE ROW EXCLUSIVE MODE;' }],
  },
];
