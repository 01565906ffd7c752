/** Elects the relay of an outbox, and keeps it running through outages. See contributing/adr/0068-outbox.md. */
import { OUTBOX_DIRECTORY } from '../../../common/recipes/layouts.ts';
import { pause, withLinkedSignal } from '../../calls/waiting.ts';
import type { Client } from '../../client.ts';
import { checkMethod } from '../../core/argument-types.ts';
import { backoffDelayMs, backoffMs, type JitteredBackoffPolicy } from '../../core/backoff.ts';
import { checkOptions } from '../../core/option-names.ts';
import type { PlainOptions } from '../../core/plain-options.ts';
import { invalidArgument, isQuorateError, messageOf, unsupportedByEtcd } from '../../core/quorate-error.ts';
import { sqlStateOf } from '../../core/sql-state.ts';
import type { Timer } from '../../lib/clock.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { randomId } from '../../lib/random.ts';
import type { Term } from '../../recipes/elections/term.ts';
import { isTransient } from '../../recipes/runtime/retry.ts';
import { checkPgPool, type PgPool } from '../fence/postgres.ts';
import { Batches } from './batches.ts';
import { bind, type Binding } from './binding.ts';
import { DatabaseFailure, transactOn } from './database.ts';
import { Drain } from './drain.ts';
import { HoldReporter } from './hold-reporter.ts';
import { isSuperseded, OutboxTable } from './table.ts';

/** Options of {@link relayOutbox}. */
export interface RelayOptions extends PlainOptions {
  /** Stops the relay, as `client.close` does. The call then resolves. */
  readonly signal?: AbortSignal | undefined;
}

/** The pause of a relay that has failed, before it checks the database and campaigns again. */
const RESTART: JitteredBackoffPolicy = { baseMs: 250, maxMs: 4_000, jitter: 'addHalf' };
/** How long a stopped relay may take to finish its batch. A successor would otherwise delete the batch's rows. */
const FINISH_MS = 1_000;
/** The SQLSTATEs of a wrong login, a missing database, a missing table, and a missing privilege. */
const WRONG_SETUP = /^(28...|3D000|42P01|42501)$/;

const ignore = (): void => undefined;

/**
 * Applies the committed rows of the pool's outbox in the client's namespace, each exactly once. Call it on every instance:
 * one of them is elected. It outlasts outages of both systems, and resolves when `signal` or `client.close` has stopped it.
 *
 * @throws INVALID_ARGUMENT if the outbox is bound to another namespace, or if the pool cannot log in or use the outbox at the
 * start. PERMISSION_DENIED if the user may not use the prefixes `quorate-outbox/` and `election/quorate-outbox/`.
 * @example
 * ```ts
 * await relayOutbox(client, pool, { signal });
 * ```
 */
export async function relayOutbox(client: Client, pool: PgPool, options: RelayOptions = {}): Promise<void> {
  checkMethod('relayOutbox takes a client', client, 'election');
  checkPgPool('relayOutbox', pool);
  checkOptions('relayOutbox', options, { signal: true });
  const { tasks } = client.workDeps;
  tasks.assertOpen();
  // A pool emits 'error' when an idle connection breaks. Without a listener, that would crash the process.
  // All relays on the pool share one listener, so it stays when a relay ends.
  const emitter = pool as Partial<Record<'on' | 'removeListener', (event: 'error', listener: () => void) => unknown>>;
  emitter.removeListener?.('error', ignore);
  emitter.on?.('error', ignore);
  await withLinkedSignal([options?.signal, tasks.stopSignal], (stop) => new Relay(client, pool).run(stop));
}

class Relay {
  readonly #client: Client;
  readonly #pool: PgPool;
  readonly #namespace: Buffer;
  /** The failures since the relay has last worked. */
  #failures = 0;

  constructor(client: Client, pool: PgPool) {
    this.#client = client;
    this.#pool = pool;
    this.#namespace = client.workDeps.requests.namespace ?? Buffer.alloc(0);
  }

  /** Each campaign follows a query, so a process that cannot reach PostgreSQL leaves the work to the others. */
  async run(stop: AbortSignal): Promise<void> {
    const { clock, logger, random } = this.#client.workDeps;
    let binding: Binding | undefined;
    let lastMessage: string | undefined;
    while (!stop.aborted) {
      try {
        const current = await bind(transactOn(this.#pool, clock, stop), this.#namespace);
        binding = current;
        const election = this.#client.election(OUTBOX_DIRECTORY + current.id);
        await election.lead((term) => this.#serve(term, current), { signal: stop });
      } catch (error) {
        if (stop.aborted) return;
        throwIfPermanent(error, { isStarting: binding === undefined });
        const message = `the relay of the outbox ${binding?.label ?? 'in PostgreSQL'} pauses: ${messageOf(error)}`;
        if (this.#failures === 0 || message !== lastMessage) logger.error(message, error);
        lastMessage = message;
      }
      this.#failures += 1;
      await pause(clock, backoffDelayMs(RESTART, this.#failures, random), stop).catch(ignore);
    }
  }

  /** Returns, and so resigns, when the term is stopped or the outbox is no longer this relay's. */
  async #serve(term: Term, binding: Binding): Promise<void> {
    const deps = this.#client.workDeps;
    const { clock, logger, random } = deps;
    if (!deps.isExactlyOnce()) throw unsupportedByEtcd('outboxes');
    const { stopSignal } = term;
    const abandoning = new AbortController();
    let finishing: Timer | undefined;
    const forget = onAbort(stopSignal, () => (finishing = clock.setTimer(() => abandoning.abort(), FINISH_MS)));
    const transact = transactOn(this.#pool, clock, abandoning.signal);
    const batches = new Batches(this.#client, term, binding, abandoning.signal);
    const reporter = new HoldReporter(deps, binding, term.token);
    const namespace = this.#namespace.toString('hex');
    try {
      while (!stopSignal.aborted) {
        const table = new OutboxTable(transact, binding, randomId(random, 4));
        const drain = new Drain({ table, batches, reporter, clock, namespace, stopSignal });
        const error: unknown = await drain.run(() => (this.#failures = 0)).catch((thrown: unknown) => thrown);
        if (stopSignal.aborted) return;
        if (isSuperseded(error))
          return logger.warn(`the relay of the outbox ${binding.label} resigns: ${messageOf(error)}`);
        if (!isQuorateError(error) || !(isTransient(error) || error.outcome !== 'notApplied')) throw error;
        this.#failures += 1;
        await pause(clock, backoffMs(this.#failures, random), stopSignal).catch(ignore);
      }
    } finally {
      forget();
      finishing?.cancel();
      reporter.end();
    }
  }
}

/** Later, the same errors of PostgreSQL can come from a restore or a rotated password, and so do not end the relay. */
function throwIfPermanent(error: unknown, { isStarting }: { readonly isStarting: boolean }): void {
  if (error instanceof DatabaseFailure && isStarting && WRONG_SETUP.test(sqlStateOf(error.cause))) {
    const detail = `relayOutbox needs a pool that may use the tables of createOutbox: ${messageOf(error.cause)}`;
    throw invalidArgument(detail, { cause: error.cause });
  }
  const codes = ['INVALID_ARGUMENT', 'PERMISSION_DENIED', 'UNSUPPORTED', 'CLOSED'] as const;
  if (codes.some((code) => isQuorateError(error, code))) throw error;
}
