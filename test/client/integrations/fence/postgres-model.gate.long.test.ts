/** Checks `postgresFenceSql` against a model, with random claims, writes, savepoints and commits in several sessions. */
import type { Pool } from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { postgresFenceSql } from '../../../../client/integrations/fence/index.ts';
import { firstSeed, runs } from '../../../harness/seed.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { runSeed, SESSIONS } from './model/run.ts';
import { CREATE_TABLES } from './model/steps.ts';
import { openPool } from './postgres-register.ts';

const SEEDS = runs({ always: 24, nightly: 600 });
const TIMEOUT_MS = 60_000 + SEEDS * 5_000;
/** With fewer seeds, as when one is repeated, a run need not contain every event. */
const SEEDS_FOR_ALL_EVENTS = 24;
const EVENTS = [
  ...['plain', 'shared', 'fenced'].flatMap((kind) => [`${kind} ok`, `${kind} waits`, `${kind} QF001`]),
  ...['maintain', 'maintain all'].flatMap((kind) => [`${kind} ok`, `${kind} waits`]),
  ...['plain 40001', 'shared 40001', 'write ok', 'write QF002', 'release ok', 'rollback to ok'],
];

describe.skipIf(!requireDatabase('postgres'))('postgresFenceSql and its model', () => {
  const port = useDatabase('postgres');

  async function install(sql: string): Promise<Pool> {
    const pool = openPool(port(), { max: SESSIONS + 1, options: '-c deadlock_timeout=1ms' });
    onTestFinished(() => pool.end());
    await pool.query(`DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${sql}; ${CREATE_TABLES}`);
    return pool;
  }

  it('agree on random steps in several sessions', { tags: 'expensive', timeout: TIMEOUT_MS }, async () => {
    const pool = await install(postgresFenceSql);
    const first = firstSeed();
    const events = new Set<string>();
    for (let seed = first; seed < first + SEEDS; seed++) {
      for (const event of await runSeed(pool, seed)) events.add(event);
    }
    if (SEEDS >= SEEDS_FOR_ALL_EVENTS) expect(EVENTS.filter((event) => !events.has(event))).toEqual([]);
  });
});
