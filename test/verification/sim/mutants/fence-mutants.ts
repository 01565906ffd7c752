/** Mutants of the SQL functions that enforce a fence. Their tests need PostgreSQL. */
import type { Mutant } from './mutant.js';

const SQL = 'client/integrations/fence/postgres-functions.ts';
const TEST = 'test/client/integrations/fence/postgres-functions.long.test.ts';

export const FENCE_MUTANTS: readonly Mutant[] = [
  {
    name: 'quorate_claim accepts a stale token',
    hazard: 'A former holder commits after its successor has claimed the fence.',
    test: { file: TEST, title: 'a stale token' },
    replacements: [{ file: SQL, find: ' WHERE mark.token <= excluded.token', replace: '' }],
  },
  {
    name: 'quorate_guard accepts an earlier claim',
    hazard: 'A pooled connection writes with the claim of its previous transaction.',
    test: { file: TEST, title: 'a claim of an earlier transaction' },
    replacements: [{ file: SQL, find: 'claims || claim, true)', replace: 'claims || claim, false)' }],
  },
];
