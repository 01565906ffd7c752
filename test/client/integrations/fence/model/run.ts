/** Runs one seed of the model test on real sessions. */
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import type { Pool, PoolClient } from 'pg';
import { messageOf, propertyOf } from '../../../../../client/core/quorate-error.ts';
import { PgTransaction } from '../../../../../client/integrations/fence/postgres.ts';
import { seededRandom } from '../../../../../server/lib/random.ts';
import { Model, OK, Session, type Step } from './model.ts';
import { sqlOf, StepSource, TABLES } from './steps.ts';

export const SESSIONS = 4;
const STEPS = 120;
/** The interval at which the test checks whether the running statements have ended or wait for a lock. */
const POLL_MS = 2;

const BLOCKERS = 'SELECT pid, pg_blocking_pids(pid) AS blockers FROM unnest($1::int[]) AS pid';
const ROWS = TABLES.map((table) => `SELECT '${table}' AS table, id, 'account/' || account AS fence FROM ${table}`);

interface Connection {
  readonly session: Session;
  readonly client: PoolClient;
  readonly pid: number;
  /** Sends the claim of `fenced`. */
  readonly transaction: PgTransaction;
  running?: Promise<unknown> | undefined;
}

/**
 * Runs random steps and checks each outcome. Returns the events that occurred, such as `shared waits` or `plain QF001`.
 * The pool needs one connection more than `SESSIONS`. An error contains the history of the run.
 */
export async function runSeed(pool: Pool, seed: number): Promise<string[]> {
  await pool.query(`TRUNCATE fences, ${TABLES.join()}`);
  const connections = await Promise.all(Array.from({ length: SESSIONS }, (_, index) => connect(pool, index)));
  const run = new Run(pool, connections);
  try {
    await run.play(seed);
  } catch (error) {
    await pool.query('SELECT pg_terminate_backend(unnest($1::int[]))', [connections.map(({ pid }) => pid)]);
    for (const { transaction } of connections) transaction.discard();
    const message = `QUORATE_SEED=${seed}: ${messageOf(error)}\n${run.history.join('\n')}`;
    // Only a failed assertion counts as catching a mutant.
    if (error instanceof assert.AssertionError) assert.fail(message);
    throw new Error(message, { cause: error });
  }
  for (const { transaction } of connections) transaction.release();
  return run.events;
}

async function connect(pool: Pool, index: number): Promise<Connection> {
  const client = await pool.connect();
  const { pid } = (await client.query('SELECT pg_backend_pid() AS pid')).rows[0];
  const transaction = new PgTransaction(pool, client, undefined);
  return { session: new Session(`session ${index}`), client, pid, transaction };
}

class Run {
  readonly history: string[] = [];
  readonly events: string[] = [];
  readonly #pool: Pool;
  readonly #connections: readonly Connection[];
  readonly #model: Model;
  readonly #outcomes = new Map<Session, string>();

  constructor(pool: Pool, connections: readonly Connection[]) {
    this.#pool = pool;
    this.#connections = connections;
    this.#model = new Model(connections.map(({ session }) => session));
  }

  async play(seed: number): Promise<void> {
    const source = new StepSource(seededRandom(seed), this.#model);
    const idle = () => this.#connections.filter(({ running }) => running === undefined);
    for (let count = 0; count < STEPS; count++) {
      const connection = source.pick(idle());
      await this.#step(connection, source.next(connection.session));
    }
    for (;;) {
      const open = idle().find(({ session }) => session.saved.length > 0);
      if (open === undefined) break;
      await this.#step(open, { kind: 'commit' });
    }
    assert.equal(idle().length, SESSIONS, 'a claim still waits after all other transactions have ended');
    const { rows } = await this.#pool.query(`${ROWS.join(' UNION ALL ')} ORDER BY id`);
    const expected = this.#model.sessions.flatMap(({ state }) => state.rows).toSorted((a, b) => a.id - b.id);
    assert.deepEqual(rows, expected, 'the committed rows differ from the model');
  }

  async #step(connection: Connection, step: Step): Promise<void> {
    const { session } = connection;
    this.history.push(`${session.name}: ${sqlOf(step)}`);
    this.#model.send(session, step);
    connection.running = execute(connection, step).then((outcome) => {
      this.#outcomes.set(session, outcome);
      connection.running = undefined;
    });
    await this.#settle();

    if (connection.running !== undefined) this.#note(session, 'waits');
    for (const [other, outcome] of this.#outcomes) this.#note(other, outcome);
    this.#model.receive(this.#outcomes);
    this.#outcomes.clear();
    if (step.kind !== 'commit') return;
    const { rows } = await this.#pool.query('SELECT name, token::int FROM fences');
    const marks = new Map(rows.map(({ name, token }) => [name, token]));
    assert.deepEqual(marks, this.#model.marks, 'the committed marks differ from the model');
  }

  #note(session: Session, outcome: string): void {
    this.history.push(`    ${session.name}: ${outcome}`);
    this.events.push(`${session.request?.step.kind} ${outcome}`);
  }

  /**
   * Resolves when each running statement waits for an idle session, directly or through others. Sessions in a deadlock do
   * not, until PostgreSQL has ended it. One query does not see all sessions at the same moment, so two must agree.
   */
  async #settle(): Promise<void> {
    const running = () => this.#connections.filter((connection) => connection.running !== undefined);
    await Promise.race([...running().map((connection) => connection.running), delay(POLL_MS)]);
    let previous = '';
    while (running().length > 0) {
      const pids = running().map(({ pid }) => pid);
      const { rows } = await this.#pool.query<Wait>(BLOCKERS, [pids]);
      const current = JSON.stringify(rows);
      const isQuiet = running().length === pids.length && areAllBlocked(rows);
      if (isQuiet && current === previous) return;
      previous = current;
      if (!isQuiet) await delay(POLL_MS);
    }
  }
}

interface Wait {
  readonly pid: number;
  readonly blockers: readonly number[];
}

/** Returns whether each session has a blocker, and none is part of a cycle. */
function areAllBlocked(waits: readonly Wait[]): boolean {
  if (waits.length === 0) return true;
  const isWaiting = (pid: number) => waits.some((wait) => wait.pid === pid);
  const first = waits.find(({ blockers }) => blockers.length > 0 && !blockers.some(isWaiting));
  return first !== undefined && areAllBlocked(waits.filter((wait) => wait !== first));
}

async function execute({ client, transaction }: Connection, step: Step): Promise<string> {
  try {
    if (step.kind !== 'fenced') {
      await client.query(sqlOf(step));
    } else if (!(await transaction.claim(step.fence, step.token))) {
      // `fenced` never continues after a stale claim.
      await client.query("DO $$ BEGIN RAISE SQLSTATE 'QF001'; END $$");
    }
    return OK;
  } catch (error) {
    // PostgreSQL sends an error before it releases the locks. The response to an empty query follows the release.
    await client.query('').catch(() => undefined);
    return String(propertyOf(error, 'code'));
  }
}
