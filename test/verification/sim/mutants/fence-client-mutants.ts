/** Mutants of the token checks in `fenced` and `fencedRedis`. Their tests need PostgreSQL or Redis. */
import type { Mutant } from './mutant.ts';

const POSTGRES = 'client/integrations/fence/postgres.ts';
const REDIS = 'client/integrations/fence/redis.ts';
const title = 'accepts an equal or higher token';
const POSTGRES_TEST = { file: 'test/client/integrations/fence/postgres.gate.long.test.ts', title };
const REDIS_TEST = { file: 'test/client/integrations/fence/redis.gate.long.test.ts', title };

export const FENCE_CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'fenced lowers the mark in PostgreSQL',
    hazard: 'A former holder commits after its successor has claimed the fence.',
    test: POSTGRES_TEST,
    replacements: [{ file: POSTGRES, find: ' WHERE mark.token <= excluded.token', replace: '' }],
  },
  {
    name: 'fenced ignores a rejected claim',
    hazard: 'The callback of a former holder runs, and its transaction commits.',
    test: POSTGRES_TEST,
    replacements: [
      {
        file: 'client/integrations/fence/sql-run.ts',
        find: 'throw fencedOff(this.#claim, await transaction.readMark(name).catch(ignore));',
        replace: 'return void fencedOff;',
      },
    ],
  },
  {
    name: 'fencedRedis accepts a stale token',
    hazard: 'A former holder writes after its successor has claimed the fence.',
    test: REDIS_TEST,
    replacements: [
      { file: REDIS, find: 'if mark and tonumber(mark) > tonumber(ARGV[1]) then', replace: 'if false then' },
    ],
  },
  {
    name: 'fencedRedis runs a resent call again',
    hazard: 'After a lost reply, one call applies its commands twice.',
    test: { file: REDIS_TEST.file, title: 'runs a resent call once' },
    replacements: [{ file: REDIS, find: 'REFUSE_REPEAT + script', replace: 'script' }],
  },
];
