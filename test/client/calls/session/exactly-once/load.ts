/**
 * The workload of the exactly-once suite: several clients make bursts of puts on a few keys and transfers between
 * accounts, some with short timeouts. Every call is recorded in submission order.
 */
import type { Random } from '../../../../../server/lib/random.ts';
import { accountPrefix, type Ending, marks, type WriteCall } from './write-call.ts';
import type { Limits, Writer } from './writer.ts';

const hotKeys = 10;
const markKeys = 10;
const accounts = 100;
const balance = 1_000;
const workersPerWriter = 8;
const burstMax = 8;
const amountMax = 5;
const longTimeoutMs = 60_000;
const shortTimeoutMsMax = 400;
/** One in this many puts has a reply that is too large for the session to cache. */
const largeEvery = 100;
const largeBytes = 300_000;
/** One in this many calls is aborted before it is sent. A failover is too short to cause that reliably. */
const unsentEvery = 100;

export const total = accounts * balance;

export interface LoadOptions {
  readonly writers: readonly Writer[];
  readonly puts: number;
  readonly transfers: number;
  readonly random: Random;
  /**
   * Called with the total after each completed call, so that faults follow the workload's progress and not the clock.
   */
  readonly onEnded: (count: number) => void;
}

/** The record of a call. `ending` is set when the call completes. */
type Slot = Omit<WriteCall, 'ending'> & { ending: Ending | undefined };

export async function openAccounts(write: (key: string, value: string) => Promise<unknown>): Promise<void> {
  for (let number = 0; number < accounts; number += 1) await write(accountAt(number), String(balance));
}

/** Runs the workload, and resolves with all calls once they have completed. */
export async function runLoad(options: LoadOptions): Promise<readonly WriteCall[]> {
  const load = new Load(options);
  return load.run();
}

class Load {
  readonly #options: LoadOptions;
  readonly #slots: Slot[] = [];
  #ended = 0;
  #putsLeft: number;
  #transfersLeft: number;

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#putsLeft = options.puts;
    this.#transfersLeft = options.transfers;
  }

  async run(): Promise<readonly WriteCall[]> {
    const workers = this.#options.writers.flatMap((writer, client) =>
      Array.from({ length: workersPerWriter }, () => this.#work(writer, client)),
    );
    await Promise.all(workers);
    return this.#slots.map(({ ending, ...call }) => {
      if (ending === undefined) throw new Error(`${call.id} has not ended`);
      return { ...call, ending };
    });
  }

  async #work(writer: Writer, client: number): Promise<void> {
    const { random } = this.#options;
    for (let left = this.#left; left > 0; left = this.#left) {
      if (random.below(left) < this.#putsLeft) await this.#burst(writer, client);
      else await this.#transfer(writer, client);
    }
  }

  get #left(): number {
    return this.#putsLeft + this.#transfersLeft;
  }

  async #burst(writer: Writer, client: number): Promise<void> {
    const { random } = this.#options;
    const size = Math.min(this.#putsLeft, 1 + random.below(burstMax));
    this.#putsLeft -= size;
    await Promise.all(Array.from({ length: size }, () => this.#put(writer, client)));
  }

  #put(writer: Writer, client: number): Promise<void> {
    const { random } = this.#options;
    const isLarge = random.below(largeEvery) === 0;
    const key = isLarge ? marks.large : `${marks.hot}${random.below(hotKeys)}`;
    const slot = this.#slot(client, [key]);
    const value = isLarge ? `${slot.id} ${'x'.repeat(largeBytes)}` : slot.id;
    return this.#settle(slot, writer.put(key, value, isLarge || random.below(5) === 0, this.#limits(isLarge)));
  }

  async #transfer(writer: Writer, client: number): Promise<void> {
    const { random } = this.#options;
    this.#transfersLeft -= 1;
    const first = random.below(accounts);
    const both = [accountAt(first), accountAt((first + 1 + random.below(accounts - 1)) % accounts)] as const;
    const balances = await writer.balances(both);
    const movedMark = `${marks.moved}${random.below(markKeys)}`;
    const refusedMark = `${marks.refused}${random.below(markKeys)}`;
    const slot = this.#slot(client, [movedMark, refusedMark]);
    const transfer = {
      id: slot.id,
      accounts: both,
      balances,
      amount: 1 + random.below(amountMax),
      movedMark,
      refusedMark,
    };
    await this.#settle(slot, writer.transfer(transfer, this.#limits(false)));
  }

  #slot(client: number, keys: readonly string[]): Slot {
    const slot = { id: `w${client}-${this.#slots.length}`, client, keys, ending: undefined };
    this.#slots.push(slot);
    return slot;
  }

  async #settle(slot: Slot, writing: Promise<Ending>): Promise<void> {
    slot.ending = await writing;
    this.#ended += 1;
    this.#options.onEnded(this.#ended);
  }

  /** Chooses a call's limits. Most calls get a long timeout, and some a short timeout or an early abort. */
  #limits(needsLongTimeout: boolean): Limits {
    const { random } = this.#options;
    if (this.#slots.length % unsentEvery === 0) return { timeoutMs: longTimeoutMs, abortAfterMs: 0 };
    const draw = random.below(20);
    if (needsLongTimeout || draw > 2) return { timeoutMs: longTimeoutMs };
    const shortTimeoutMs = 1 + random.below(shortTimeoutMsMax);
    return draw === 0 ? { timeoutMs: longTimeoutMs, abortAfterMs: shortTimeoutMs } : { timeoutMs: shortTimeoutMs };
  }
}

function accountAt(number: number): string {
  return `${accountPrefix}${number}`;
}
