/**
 * The lock holder's side of a supervised command: starts the watchdog, extends its deadlines and reports the result.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { Ended, FromWarden, ToWarden } from './messages.js';
import { endSession, sessionsWith, signalSession } from './process-session.js';
import { type Instant, instant, isPast, later, type Until, untilOf } from './deadlines.js';

/** The state of a held lock, as provided by the SDK's `Grant` and `CronRun`. */
export interface Holding {
  readonly remainingMs: number;
  /** Aborted when the lock is lost. */
  readonly signal: AbortSignal;
}

export interface GuardedCommand {
  readonly command: string;
  readonly args: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly ttlMs: number;
}

export type GuardedEnd =
  | (Pick<Ended, 'code' | 'signal'> & { readonly kind: 'ended' })
  | { readonly kind: 'lost' }
  /** The watchdog died, so the holder terminated the command. */
  | { readonly kind: 'unguarded' }
  | { readonly kind: 'notStarted'; readonly code: string; readonly message: string };

type LastWord = Extract<FromWarden, { readonly kind: 'ended' | 'notStarted' }>;

const LOOK_MS = 100;
/** If the watchdog misses the kill deadline by this much, the holder kills the command itself. */
const LATE_MS = 100;
/** Grace period between SIGTERM and SIGKILL after the watchdog has died. */
const ALONE_MS = 2_000;

export class GuardedRun {
  readonly #holding: Holding;
  readonly #command: GuardedCommand;
  readonly #warden: ChildProcess;
  /** Marks the environment of the watchdog and the command, so that their processes can be found without a PID. */
  readonly #id = randomUUID();
  #until: Until;
  #pid: number | undefined;
  /** True if the lock was lost before its lease could have expired, for example by `locks force`. */
  #wasTaken = false;
  #hasBegun = false;
  /** A signal that arrived before the command started, and cancels it. */
  #calledOff: NodeJS.Signals | undefined;

  /** Spawns the watchdog process. */
  constructor(holding: Holding, command: GuardedCommand) {
    this.#holding = holding;
    this.#command = command;
    this.#until = this.#untilNow();
    // `detached` gives the watchdog its own session, so that terminal signals such as Ctrl-C do not reach it.
    this.#warden = fork(join(import.meta.dirname, 'watchdog.js'), {
      detached: true,
      stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
      env: { ...process.env, _QUORATE_RUN: this.#id },
    });
  }

  /** Forwards a signal to the command. If the command has not started yet, it never starts. */
  signal(name: NodeJS.Signals): void {
    if (this.#hasBegun) this.#tell({ kind: 'signal', name });
    else this.#calledOff ??= name;
  }

  /** Resolves when all of the command's processes have exited. Rejects if the watchdog cannot be spawned. */
  async end(): Promise<GuardedEnd> {
    const looking = setInterval(() => this.#look(), LOOK_MS);
    const onLost = (): void => {
      this.#wasTaken = !isPast(this.#until.kill);
      this.#tell({ kind: 'end' });
    };
    this.#holding.signal.addEventListener('abort', onLost, { once: true });
    try {
      if (this.#holding.signal.aborted) onLost();
      const end = await this.#lastWord();
      if (end === undefined) return await this.#alone();
      if (end.kind === 'notStarted') return end;
      const isLost = end.isCutShort || this.#wasTaken || isPast(this.#until.kill, end.at);
      return isLost ? { kind: 'lost' } : { kind: 'ended', code: end.code, signal: end.signal };
    } finally {
      clearInterval(looking);
      this.#holding.signal.removeEventListener('abort', onLost);
    }
  }

  /** Resolves with the watchdog's final message, or with undefined if the watchdog died before sending it. */
  #lastWord(): Promise<LastWord | undefined> {
    return new Promise((resolve, reject) => {
      this.#warden.on('message', (message: FromWarden) => {
        if (message.kind === 'ready') this.#begin(resolve);
        else if (message.kind === 'started') this.#pid = message.pid;
        else resolve(message);
      });
      this.#warden.once('error', (error) => (this.#warden.pid === undefined ? reject(error) : undefined));
      // `close` fires after all messages of the watchdog have been delivered.
      this.#warden.once('close', () => resolve(undefined));
    });
  }

  /**
   * Starts the command when the watchdog is ready. The deadlines are recomputed, because its startup may have been
   * slow.
   */
  #begin(resolve: (end: LastWord) => void): void {
    const signal = this.#calledOff ?? null;
    this.#until = this.#untilNow();
    if (signal !== null || this.#holding.signal.aborted) {
      this.#warden.disconnect();
      return resolve({ kind: 'ended', code: null, signal, at: instant(), isCutShort: signal === null });
    }
    this.#hasBegun = true;
    const { command, args, environment } = this.#command;
    this.#tell({ kind: 'start', command, args, environment, until: this.#until });
  }

  #look(): void {
    const until = this.#untilNow();
    if (until.kill.awakeMs > this.#until.kill.awakeMs) {
      this.#until = until;
      this.#tell({ kind: 'hold', until });
    }
    if (this.#pid !== undefined && isPast(later(this.#until.kill, LATE_MS))) signalSession(this.#pid, 'SIGKILL');
  }

  async #alone(): Promise<GuardedEnd> {
    const soon = later(instant(), ALONE_MS);
    const killAt = (): Instant => (this.#until.kill.awakeMs < soon.awakeMs ? this.#until.kill : soon);
    if (this.#pid !== undefined) await endSession(this.#pid, killAt);
    else {
      // The watchdog may have started the command and died before reporting its PID.
      const left = (): readonly number[] => sessionsWith(`_QUORATE_RUN=${this.#id}`);
      for (let ids = left(); ids.length > 0; ids = left()) await Promise.all(ids.map((id) => endSession(id, killAt)));
    }
    return { kind: 'unguarded' };
  }

  /** Reads the clocks before the remaining TTL, so that a pause of this process can only make the deadlines earlier. */
  #untilNow(): Until {
    const now = instant();
    return untilOf(now, this.#holding.remainingMs, this.#command.ttlMs);
  }

  /** Sends a message to the watchdog, unless it has exited. */
  #tell(message: ToWarden): void {
    if (this.#warden.connected) this.#warden.send(message, () => undefined);
  }
}
