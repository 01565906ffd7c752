/** A process that holds locks, and works on its parent's requests. Running this file is the child process. */
import { randomInt } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { RemoteProcess, serve } from '../../../harness/remote-process.ts';
import { type Addresses, type Form, type Hold, type HoldOptions, type Locker, openLocker } from './lockers.ts';

export interface Increments {
  readonly callers: number;
  /** Each transaction picks one of this many accounts at random. */
  readonly accounts: number;
  readonly seconds: number;
}

type Request =
  | { readonly kind: 'open'; readonly form: Form; readonly addresses: Addresses; readonly options: HoldOptions }
  /** Responds with the number of committed transactions. */
  | ({ readonly kind: 'increment' } & Increments)
  /** Acquires the locks, and reads each balance. */
  | { readonly kind: 'acquire'; readonly accounts: readonly number[] }
  /** Writes each balance that `acquire` has read plus 1, and releases the locks. */
  | { readonly kind: 'finish' }
  | { readonly kind: 'write'; readonly account: number; readonly balance: number }
  | { readonly kind: 'poll'; readonly account: number };

export type Holder = RemoteProcess<Request>;

/** Starts holder processes, and kills them together. */
export class Holders {
  readonly #running = new Set<Holder>();
  readonly addresses: Addresses;
  readonly interruption: AbortSignal;

  constructor(addresses: Addresses, interruption: AbortSignal) {
    this.addresses = addresses;
    this.interruption = interruption;
  }

  async start(form: Form, options: HoldOptions = {}): Promise<Holder> {
    this.interruption.throwIfAborted();
    const holder = new RemoteProcess<Request>(fileURLToPath(import.meta.url));
    this.#running.add(holder);
    await holder.call({ kind: 'open', form, addresses: this.addresses, options });
    return holder;
  }

  /** Sends SIGKILL, which also ends a frozen process. */
  killAll(): void {
    for (const holder of this.#running) holder.end('SIGKILL');
    this.#running.clear();
  }
}

async function increment(locker: Locker, { callers, accounts, seconds }: Increments): Promise<number> {
  const endAt = performance.now() + seconds * 1_000;
  let count = 0;
  const repeat = async (): Promise<void> => {
    while (performance.now() < endAt) {
      await locker.increment(randomInt(accounts));
      count += 1;
    }
  };
  await Promise.all(Array.from({ length: callers }, repeat));
  return count;
}

function serveHolder(): void {
  let locker: Locker;
  const held = new Map<number, { readonly hold: Hold; readonly balance: number }>();

  async function acquire(account: number): Promise<void> {
    const hold = await locker.acquire(account);
    held.set(account, { hold, balance: await hold.read() });
  }

  async function finish(): Promise<void> {
    await Promise.all(
      [...held.values()].map(async ({ hold, balance }) => {
        await hold.write(balance + 1);
        await hold.release();
      }),
    );
    held.clear();
  }

  function holdOf(account: number): Hold {
    const found = held.get(account);
    if (found === undefined) throw new Error(`account ${account} was not acquired`);
    return found.hold;
  }

  serve(async (request: Request): Promise<unknown> => {
    switch (request.kind) {
      case 'open':
        locker = await openLocker(request.form, request.addresses, request.options);
        return undefined;
      case 'increment':
        return increment(locker, request);
      case 'acquire':
        return Promise.all(request.accounts.map(acquire));
      case 'finish':
        return finish();
      case 'write':
        return holdOf(request.account).write(request.balance);
      case 'poll':
        return holdOf(request.account).poll();
    }
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) serveHolder();
