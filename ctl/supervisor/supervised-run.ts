/** The lock holder's side of a supervised command: starts the watchdog, extends its deadlines, reports the result. */
import { type ChildProcess, fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { Failure } from '../core/failure.ts';
import type { Ended, FromWatchdog, ToWatchdog } from './messages.ts';
import { endSession, sessionsWith, signalSession } from './process-session.ts';
import { earliest, type Instant, instant, isPast, later, type Deadlines, deadlinesOf } from './deadlines.ts';

/** The state of a held lock, as provided by the SDK's `Grant` and `CronRun`. */
export interface HeldLock {
  readonly remainingMs: number;
  /** Aborted when the lock is lost. */
  readonly signal: AbortSignal;
}

export interface SupervisedCommand {
  readonly command: string;
  readonly args: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly ttlMs: number;
  /** How long the command may run after the TTL, unless the lock is known to be lost. Default: 0. */
  readonly outageGraceMs?: number;
}

export type SupervisedEnd =
  | (Pick<Ended, 'code' | 'signal'> & { readonly kind: 'ended' })
  | { readonly kind: 'lost' }
  /** The watchdog process died, so this process, which holds the lock, terminated the command itself. */
  | { readonly kind: 'watchdogDied' }
  | Extract<FromWatchdog, { readonly kind: 'notStarted' }>;

type FinalMessage = Extract<FromWatchdog, { readonly kind: 'ended' | 'notStarted' }>;

const POLL_MS = 100;
/** If the watchdog process has not killed the command this long after the SIGKILL deadline, this process does. */
const LATE_MS = 100;
/** Grace period between SIGTERM and SIGKILL for the user's command, if the watchdog process has died. */
const NO_WATCHDOG_GRACE_MS = 2_000;

/** Throws on Windows, which has no process groups or signals to stop a command and its children. */
export function checkPlatform(command: string): void {
  if (process.platform !== 'win32') return;
  const reason = 'it could not stop the command when the lock is lost';
  throw new Failure('failed', `${command} is not supported on Windows: ${reason}. Use WSL or a Linux container`);
}

export class SupervisedRun {
  readonly #holding: HeldLock;
  readonly #command: SupervisedCommand;
  readonly #watchdog: ChildProcess;
  /** The value of `_QUORATE_RUN` in the environment of the watchdog and the command, to find them without a PID. */
  readonly #id = randomUUID();
  #deadlines: Deadlines;
  #pid: number | undefined;
  /** True if the lock was lost before its lease could have expired, for example by `locks force`. */
  #wasTaken = false;
  #hasBegun = false;
  /** A signal that arrived before the command started, and cancels it. */
  #canceledBy: NodeJS.Signals | undefined;

  /** Spawns the watchdog, a child process that runs `command` and kills it before the lock can expire. */
  constructor(holding: HeldLock, command: SupervisedCommand) {
    this.#holding = holding;
    this.#command = command;
    this.#deadlines = this.#currentDeadlines();
    // `detached` gives the watchdog its own POSIX session, so that Ctrl-C does not reach it.
    this.#watchdog = fork(new URL('./watchdog.ts', import.meta.url), {
      detached: true,
      stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
      env: { ...process.env, _QUORATE_RUN: this.#id },
    });
  }

  /** Forwards a signal to the command. If the command has not started yet, it never starts. */
  signal(name: NodeJS.Signals): void {
    if (this.#hasBegun) this.#send({ kind: 'signal', name });
    else this.#canceledBy ??= name;
  }

  /** Resolves when all the command's processes have exited. Rejects if the watchdog process cannot be spawned. */
  async end(): Promise<SupervisedEnd> {
    const poller = setInterval(() => this.#poll(), POLL_MS);
    const onLost = (): void => {
      this.#wasTaken = !isPast(this.#deadlines.kill);
      this.#send({ kind: 'end' });
    };
    this.#holding.signal.addEventListener('abort', onLost, { once: true });
    try {
      if (this.#holding.signal.aborted) onLost();
      const end = await this.#finalMessage();
      if (end === undefined) return await this.#endWithoutWatchdog();
      if (end.kind === 'notStarted') return end;
      const isLost = end.wasTerminated || this.#wasTaken || isPast(this.#deadlines.kill, end.at);
      return isLost ? { kind: 'lost' } : { kind: 'ended', code: end.code, signal: end.signal };
    } finally {
      clearInterval(poller);
      this.#holding.signal.removeEventListener('abort', onLost);
    }
  }

  /** Resolves with the last IPC message of the watchdog process, or undefined if it died first. */
  #finalMessage(): Promise<FinalMessage | undefined> {
    return new Promise((resolve, reject) => {
      this.#watchdog.on('message', (message: FromWatchdog) => {
        if (message.kind === 'ready') this.#begin(resolve);
        else if (message.kind === 'started') this.#pid = message.pid;
        else resolve(message);
      });
      this.#watchdog.once('error', (error) => (this.#watchdog.pid === undefined ? reject(error) : undefined));
      // `close` fires after all messages of the watchdog have been delivered.
      this.#watchdog.once('close', () => resolve(undefined));
    });
  }

  /** Sends `start` to the watchdog process, with new deadlines because that process may have been slow to start. */
  #begin(resolve: (end: FinalMessage) => void): void {
    const signal = this.#canceledBy ?? null;
    this.#deadlines = this.#currentDeadlines();
    if (signal !== null || this.#holding.signal.aborted) {
      this.#watchdog.disconnect();
      return resolve({ kind: 'ended', code: null, signal, at: instant(), wasTerminated: signal === null });
    }
    this.#hasBegun = true;
    const { command, args, environment, outageGraceMs = 0 } = this.#command;
    this.#send({ kind: 'start', command, args, environment, deadlines: this.#deadlines, outageGraceMs });
  }

  #poll(): void {
    const deadlines = this.#currentDeadlines();
    if (deadlines.kill.awakeMs > this.#deadlines.kill.awakeMs) {
      this.#deadlines = deadlines;
      this.#send({ kind: 'hold', deadlines });
    }
    if (this.#pid !== undefined && isPast(later(this.#deadlines.kill, LATE_MS))) signalSession(this.#pid, 'SIGKILL');
  }

  async #endWithoutWatchdog(): Promise<SupervisedEnd> {
    const soon = later(instant(), NO_WATCHDOG_GRACE_MS);
    const killAt = (): Instant => earliest(this.#deadlines.kill, soon);
    if (this.#pid !== undefined) await endSession(this.#pid, killAt);
    else {
      // The watchdog may have started the command and died before reporting its PID.
      const left = (): readonly number[] => sessionsWith(`_QUORATE_RUN=${this.#id}`);
      for (let ids = left(); ids.length > 0; ids = left()) await Promise.all(ids.map((id) => endSession(id, killAt)));
    }
    return { kind: 'watchdogDied' };
  }

  /** Reads the clocks before the remaining TTL, so that a pause of this process can only make the deadlines earlier. */
  #currentDeadlines(): Deadlines {
    const now = instant();
    const { remainingMs } = this.#holding;
    const { ttlMs, outageGraceMs = 0 } = this.#command;
    // A lock at risk has no remaining TTL, and must not extend the deadlines.
    return deadlinesOf(now, remainingMs > 0 ? remainingMs + outageGraceMs : 0, ttlMs);
  }

  #send(message: ToWatchdog): void {
    if (this.#watchdog.connected) this.#watchdog.send(message, () => undefined);
  }
}
