/** The holder's side of a command that runs under a lock: says for how long the lock is held, and what becomes of it. */
import { type ChildProcess, fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { Ended, FromWarden, ToWarden } from './messages.js';
import { endSession, sessionsWith, signalSession } from './process-session.js';
import { type Instant, instant, isPast, later, type Until, untilOf } from './deadlines.js';

/** What the client gives to whoever holds. */
export interface Holding {
  readonly remainingMs: number;
  /** Aborted when it is lost. */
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
  /** The warden was ended, and so the command was too. */
  | { readonly kind: 'unguarded' }
  | { readonly kind: 'notStarted'; readonly code: string; readonly message: string };

type LastWord = Extract<FromWarden, { readonly kind: 'ended' | 'notStarted' }>;

const LOOK_MS = 100;
/** The warden is late by so much: then the holder does it. */
const LATE_MS = 100;
/** Without a warden the command gets so long to end. */
const ALONE_MS = 2_000;

export class GuardedRun {
  readonly #holding: Holding;
  readonly #command: GuardedCommand;
  readonly #warden: ChildProcess;
  /** Names this run in the environment of the warden, and so of the command. */
  readonly #id = randomUUID();
  #until: Until;
  #pid: number | undefined;
  /** The lock went to somebody else although its lease lived. */
  #wasTaken = false;
  #hasBegun = false;
  /** By this signal. */
  #calledOff: NodeJS.Signals | undefined;

  /** Starts the warden. */
  constructor(holding: Holding, command: GuardedCommand) {
    this.#holding = holding;
    this.#command = command;
    this.#until = this.#untilNow();
    // In a session of its own: what a terminal sends to this group must not reach it.
    this.#warden = fork(join(import.meta.dirname, 'watchdog.js'), {
      detached: true,
      stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
      env: { ...process.env, _QUORATE_RUN: this.#id },
    });
  }

  /** Before the command has begun, it never does. */
  signal(name: NodeJS.Signals): void {
    if (this.#hasBegun) this.#tell({ kind: 'signal', name });
    else this.#calledOff ??= name;
  }

  /** Once nothing of the command is left. Rejects when there is no warden to be had. */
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

  /** Undefined: the warden has died before the command. */
  #lastWord(): Promise<LastWord | undefined> {
    return new Promise((resolve, reject) => {
      this.#warden.on('message', (message: FromWarden) => {
        if (message.kind === 'ready') this.#begin(resolve);
        else if (message.kind === 'started') this.#pid = message.pid;
        else resolve(message);
      });
      this.#warden.once('error', (error) => (this.#warden.pid === undefined ? reject(error) : undefined));
      // Its words come first.
      this.#warden.once('close', () => resolve(undefined));
    });
  }

  /** A busy machine takes long to start a process: only now is it known for how long the command may run. */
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
      // The warden may have started the command, and died before it could say so.
      const left = (): readonly number[] => sessionsWith(`_QUORATE_RUN=${this.#id}`);
      for (let ids = left(); ids.length > 0; ids = left()) await Promise.all(ids.map((id) => endSession(id, killAt)));
    }
    return { kind: 'unguarded' };
  }

  /** The clocks are read first: whatever stops this process in between makes the time shorter, never longer. */
  #untilNow(): Until {
    const now = instant();
    return untilOf(now, this.#holding.remainingMs, this.#command.ttlMs);
  }

  /** A warden that has ended needs to know nothing. */
  #tell(message: ToWarden): void {
    if (this.#warden.connected) this.#warden.send(message, () => undefined);
  }
}
