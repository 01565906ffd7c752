/**
 * The workload of the fault tests. Each client sends one call at a time, switches to the next member after a failure,
 * and records every call in a history. Clients never retry a write.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Random } from '../../../server/lib/random.ts';
import type { AppendRecord } from '../../verification/checkers/append-op.ts';
import type { Operation } from '../../verification/checkers/operation.ts';
import type { History } from './history.ts';
import { LoadKeys } from './load-keys.ts';
import { type CallTarget, type SentCall, send } from './member-calls.ts';
import { randomAction, type ActionContext } from './actions.ts';

const callTimeoutMs = 1_000;
/** Maximum pause between a client's actions. It keeps the load and the history small enough for two cores. */
const pauseMsMax = 12;

export interface WriterOptions {
  readonly count: number;
  readonly members: readonly CallTarget[];
  readonly history: History;
  readonly random: Random;
  /** The revision of the store before the workload starts. Defaults to 1. */
  readonly firstRevision?: number;
}

export class Writers {
  readonly #running: Promise<unknown>;
  #isStopped = false;

  constructor({ count, ...options }: WriterOptions) {
    const { firstRevision = 1 } = options;
    const shared = { ...options, keys: new LoadKeys(count), firstRevision, newestRevision: firstRevision };
    const writers = Array.from({ length: count }, (_, client) => new Writer(client, shared));
    this.#running = Promise.all(writers.map((writer) => writer.run(() => this.#isStopped)));
  }

  /** Stops the clients, and resolves when their last calls have completed. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }
}

/** The state that all writers share. */
interface Shared extends Omit<WriterOptions, 'count'> {
  readonly keys: LoadKeys;
  readonly firstRevision: number;
  newestRevision: number;
}

class Writer implements ActionContext {
  readonly client: number;
  readonly #shared: Shared;
  /** Index of the member that receives the next call, modulo the number of members. */
  #place: number;
  #values = 0;

  constructor(client: number, shared: Shared) {
    this.client = client;
    this.#shared = shared;
    this.#place = client;
  }

  get random(): Random {
    return this.#shared.random;
  }

  get keys(): LoadKeys {
    return this.#shared.keys;
  }

  async run(isStopped: () => boolean): Promise<void> {
    while (!isStopped()) {
      await randomAction(this.random)(this);
      await delay(this.random.below(pauseMsMax));
    }
  }

  freshValue(): string {
    this.#values += 1;
    return `${this.client}-${this.#values}`;
  }

  get firstRevision(): number {
    return this.#shared.firstRevision;
  }

  newestRevision(): number {
    return this.#shared.newestRevision;
  }

  addAppend(append: AppendRecord): void {
    this.#shared.history.addAppend(append);
  }

  async execute(call: SentCall): Promise<Operation> {
    const { members, history, keys } = this.#shared;
    const member = members[this.#place % members.length];
    if (member === undefined) throw new Error('writers need members');
    const startMs = performance.now();
    const outcome = await send(member, call, callTimeoutMs);
    const endMs = performance.now();
    const operation = { client: this.client, member: member.name, call, outcome, startMs, endMs };
    history.addOperation(operation);
    keys.called(operation);
    if (outcome.kind === 'ok') this.#shared.newestRevision = Math.max(this.#shared.newestRevision, outcome.revision);
    else this.#place += 1;
    return operation;
  }
}
