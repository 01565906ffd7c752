/** Schedules the retries of one transaction: after a conflict, it takes turns with the client's other updates of the key. */
import { changing } from '../../api/kv.ts';
import { pause, pauseAfterConflict, type TimeLeft } from '../../calls/waiting.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { type Conflict, Contention } from './contention.ts';

/** A turn covers retries for this long, so that the client's other transactions share the first backoffs. */
const RETRIES_IN_TURN_MS = 100;

interface ContendedKey {
  readonly key: Buffer;
  readonly contention: Contention;
  /** The transactions that wait for a turn, and still need one. */
  readonly waiting: Set<Turns>;
}

/** Holds back the client's other updates of `key` until `pass` is called. */
interface Turn {
  readonly key: Buffer;
  readonly retriesUntil: number;
  readonly pass: () => void;
}

/** The contended keys of each client, by their bytes as latin1 text. */
const keysByClient = new WeakMap<object, Map<string, ContendedKey>>();

export class Turns {
  readonly #deps: RecipeDeps;
  readonly #timeLeft: TimeLeft;
  readonly #sharesBackoff: boolean;
  #contended: ContendedKey | undefined;
  #turn: Turn | undefined;

  constructor(deps: RecipeDeps, timeLeft: TimeLeft, sharesBackoff: boolean) {
    this.#deps = deps;
    this.#timeLeft = timeLeft;
    this.#sharesBackoff = sharesBackoff;
  }

  /** The turn in which the next attempt runs, if it needs one. */
  get current(): Turn | undefined {
    return this.#turn;
  }

  /** Lets the transactions that wait for the same key run concurrently. */
  releaseWaiting(): void {
    this.#contended?.waiting.clear();
  }

  recordCommit(): void {
    this.#contended?.contention.recordCommit();
  }

  /** Waits until the next attempt may start. Throws DEADLINE_EXCEEDED, CANCELED or TOO_MANY_WAITING. */
  async awaitRetry(attempts: number, conflict: Conflict | undefined): Promise<void> {
    const { clock } = this.#deps;
    const turn = this.#turn;
    const isInTurn = turn !== undefined && conflict?.key.equals(turn.key) === true;
    if (isInTurn) this.#contended?.contention.recordConflict(conflict, true);
    const timer = turn && clock.setTimer(turn.pass, Math.max(0, turn.retriesUntil - clock.now()));
    await pauseAfterConflict(this.#deps, attempts, this.#timeLeft()).finally(() => timer?.cancel());
    if (turn !== undefined && clock.now() < turn.retriesUntil) return;
    this.leave();
    if (conflict === undefined) return;
    const contended = this.#join(conflict.key);
    if (!isInTurn) contended.contention.recordConflict(conflict, false);
    this.#turn = await this.#awaitTurn(contended);
  }

  /** Passes the turn on, and forgets the key if no other transaction contends for it. */
  leave(): void {
    const contended = this.#contended;
    this.#turn?.pass();
    this.#turn = undefined;
    this.#contended = undefined;
    if (contended === undefined) return;
    contended.waiting.delete(this);
    contended.contention.calls -= 1;
    if (contended.contention.calls === 0) keysByClient.get(this.#deps.kv)?.delete(contended.key.toString('latin1'));
  }

  #join(key: Buffer): ContendedKey {
    const keys = keysByClient.getOrInsertComputed(this.#deps.kv, () => new Map());
    const id = key.toString('latin1');
    const contended = keys.get(id) ?? { key, contention: new Contention(), waiting: new Set() };
    keys.set(id, contended);
    contended.contention.calls += 1;
    contended.waiting.add(this);
    this.#contended = contended;
    return contended;
  }

  async #awaitTurn({ key, contention, waiting }: ContendedKey): Promise<Turn | undefined> {
    const { clock, kv, random } = this.#deps;
    // A nested transaction would pause during the turn of the enclosing update.
    const mayPause = this.#sharesBackoff && changing.active.length === 0;
    for (;;) {
      const { promise: passed, resolve: pass } = Promise.withResolvers<void>();
      await new Promise<void>((start, reject) => {
        const holdTurn = (): Promise<void> => {
          start();
          return passed;
        };
        kv.inTurn(key, holdTurn, this.#timeLeft()).catch(reject);
      });
      if (!waiting.has(this)) {
        pass();
        return undefined;
      }
      const now = clock.now();
      const { timeout = Infinity, signal } = this.#timeLeft();
      const pauseMs = mayPause ? contention.pauseMs(now, timeout, random) : 0;
      if (pauseMs === 0) {
        waiting.delete(this);
        void passed.then(() => contention.recordTurn(clock.now() - now));
        return { key, pass, retriesUntil: now + RETRIES_IN_TURN_MS };
      }
      // The shared backoff holds no turn, so that it does not delay `kv.update`.
      pass();
      await pause(clock, pauseMs, signal);
    }
  }
}
