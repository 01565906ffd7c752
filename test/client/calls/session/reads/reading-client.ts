/**
 * A client that writes its own keys and concurrently reads all clients' keys. Most reads use `session` consistency, and
 * some `serializable` as a control. It counts the consistency violations of each kind of read.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, isQuorateError } from '../../../../../client/index.ts';
import type { Random } from '../../../../../server/lib/random.ts';
import { type Violation, violationKinds, SeenState } from './seen-state.ts';

export const readKinds = ['session', 'serializable'] as const;
export type ReadKind = (typeof readKinds)[number];

export type Broken = Record<Violation, number>;

/** Concurrent writers per client. Each writes two keys of its own, sequentially. */
const writersPerClient = 4;
const keysPerClient = 2 * writersPerClient;
/** One in this many reads is of the key that the client wrote last. */
const ownEvery = 4;
const batchSize = 64;
const batches = 4;
const serializableEvery = 8;
/** The longest pause between two writes of a writer. */
const writePauseMsMax = 10;
/** The call timeout, longer than any outage of a member. */
const timeoutMs = 120_000;

export interface ReadingOptions {
  readonly client: Client;
  readonly number: number;
  readonly clients: number;
  readonly random: Random;
  readonly isOver: () => boolean;
}

export class ReadingClient {
  readonly reads: Record<ReadKind, number> = { session: 0, serializable: 0 };
  readonly broken: Record<ReadKind, Broken> = { session: nothingBroken(), serializable: nothingBroken() };
  /** Descriptions of the first few violations by session reads. */
  readonly examples: string[] = [];
  /** The number of acknowledged writes. */
  writes = 0;
  readonly #options: ReadingOptions;
  readonly #state: SeenState;
  #turn = 0;
  #lastWritten = 0;

  constructor(options: ReadingOptions) {
    this.#options = options;
    this.#state = new SeenState(options.clients * keysPerClient);
  }

  /** Reads and writes until `isOver` returns true and all calls have completed. */
  async run(): Promise<void> {
    const reading = Array.from({ length: batches }, async () => {
      while (!this.#options.isOver()) await Promise.all(Array.from({ length: batchSize }, () => this.#read()));
    });
    const writing = Array.from({ length: writersPerClient }, (_, writer) => this.#write(writer));
    await Promise.all([...writing, ...reading]);
  }

  async #write(writer: number): Promise<void> {
    const { client, number, random, isOver } = this.#options;
    for (let count = 1; !isOver(); count += 1) {
      const key = number * keysPerClient + 2 * writer + random.below(2);
      try {
        const { revision } = await client.kv.put(nameOf(key), String(count), { timeout: timeoutMs });
        this.#state.wrote(key, revision);
        this.writes += 1;
        this.#lastWritten = key;
      } catch (error) {
        // A write with an unknown outcome is not recorded, because reads need not show it.
        if (!isQuorateError(error) || error.outcome !== 'unknown') throw error;
      }
      await delay(random.below(writePauseMsMax));
    }
  }

  async #read(): Promise<void> {
    const { client, random, clients } = this.#options;
    this.#turn += 1;
    const kind = this.#turn % serializableEvery === 0 ? 'serializable' : 'session';
    const key = random.below(ownEvery) === 0 ? this.#lastWritten : random.below(clients * keysPerClient);
    const floor = this.#state.floor(key);
    const { entries, revision } = await client.kv.list(nameOf(key), { consistency: kind, timeout: timeoutMs });
    const modRevision = entries[0]?.modRevision ?? 0;
    this.reads[kind] += 1;
    for (const promise of this.#state.read(floor, modRevision, revision)) {
      this.broken[kind][promise] += 1;
      if (kind === 'session' && this.examples.length < 10) {
        this.examples.push(`${promise}: ${modRevision} as of ${revision}, after ${JSON.stringify(floor)}`);
      }
    }
  }
}

function nothingBroken(): Broken {
  return { ownWrite: 0, backwards: 0, torn: 0 };
}

function nameOf(key: number): string {
  return `k/${key}`;
}

/** Sums the violations of one kind of read over all clients. */
export function violationsOf(clients: readonly ReadingClient[], kind: ReadKind): Broken {
  const sum = nothingBroken();
  for (const { broken } of clients) for (const promise of violationKinds) sum[promise] += broken[kind][promise];
  return sum;
}
