/**
 * The watchdog starts a command that runs under a lock, and terminates it at the deadlines that the lock holder sends.
 * It is a separate process, so the deadlines hold even if the holder is stopped or killed. See contributing/adr/0026.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import type { FromWatchdog, ToWatchdog } from './messages.ts';
import { awaitSession, endSession, isAlive, signalSession } from './process-session.ts';
import { DUPLICATE_WAIT_MS, SignalRelay } from './signal-relay.ts';
import { earliest, type Instant, instant, isPast, later, type Deadlines } from './deadlines.ts';

/** The deadlines for terminating the command are polled at this interval, because a timer ignores system suspend. */
const POLL_MS = 50;
/** Grace period before SIGKILL after the lock is lost. It is short, since another client may already hold the lock. */
const LOST_MS = 1_000;
/** Grace period for the processes that remain when the command exits. */
const LEFT_BEHIND_MS = 5_000;

class Watchdog {
  #deadlines: Deadlines;
  readonly #outageGraceMs: number;
  #killAt: Instant | undefined;
  #child: ChildProcess | undefined;
  #wasTerminated = false;
  /**
   * LEFT_BEHIND_MS after the last SIGTERM arrived. If the command exits before this instant, the watchdog sends no
   * second SIGTERM to the processes that the command leaves behind.
   */
  #termCountsUntil = instant();
  readonly #relay = new SignalRelay((name) => {
    if (this.#child?.pid !== undefined) signalSession(this.#child.pid, name);
  });

  constructor(deadlines: Deadlines, outageGraceMs = 0) {
    this.#outageGraceMs = outageGraceMs;
    this.#deadlines = deadlines;
  }

  start({ command, args, environment }: Extract<ToWatchdog, { kind: 'start' }>): void {
    // Do not start the command after its SIGTERM deadline, which passes if the lock holder was paused meanwhile.
    if (isPast(later(this.#deadlines.term, -this.#outageGraceMs)))
      return this.#finish({ kind: 'ended', code: null, signal: null, at: instant(), wasTerminated: true });
    const env = { ...process.env, ...environment };
    const notStarted = ({ code = '', message }: NodeJS.ErrnoException): void =>
      this.#finish({ kind: 'notStarted', code, message });
    let child: ChildProcess;
    try {
      child = spawn(command, args, { stdio: ['inherit', 'inherit', 'inherit'], detached: true, env });
    } catch (error) {
      // Node.js emits common spawn errors as events, but throws others, such as ENOTDIR and E2BIG.
      return notStarted(error as NodeJS.ErrnoException);
    }
    this.#child = child;
    child.once('error', (error) => {
      if (child.pid === undefined) notStarted(error);
    });
    const { pid } = child;
    if (pid === undefined) return;
    // Ignore a send error: if the parent process, which holds the lock, has died, the `disconnect` event handles it.
    process.send?.({ kind: 'started', pid } satisfies FromWatchdog, () => undefined);
    const poller = setInterval(() => {
      if (isPast(this.#deadlines.term)) this.terminate(this.#deadlines.kill);
    }, POLL_MS);
    child.once('exit', (code, signal) => {
      clearInterval(poller);
      void this.#ended(pid, code, signal);
    });
  }

  /**
   * Postpones the deadlines for sending SIGTERM and SIGKILL to the command, after a lease renewal. Deadlines earlier
   * than the current ones are ignored: they result from clock uncertainty, not from a shorter lease.
   */
  hold(deadlines: Deadlines): void {
    if (deadlines.kill.awakeMs > this.#deadlines.kill.awakeMs) this.#deadlines = deadlines;
  }

  signal(name: NodeJS.Signals, receiver: 'holder' | 'watchdog'): void {
    if (name === 'SIGTERM') this.#termCountsUntil = later(instant(), LEFT_BEHIND_MS);
    this.#relay.receive(name, receiver);
  }

  /** Terminates the command because the lock is lost or about to be. */
  lost(): void {
    this.terminate(later(instant(), LOST_MS));
  }

  /**
   * Terminates the command after the parent process, which held the lock, has died. The command has until the SIGKILL
   * deadline to exit, because the lease protects the lock that long. It gets no outage grace.
   */
  orphaned(): void {
    if (this.#child === undefined) process.exit();
    this.terminate(later(this.#deadlines.kill, -this.#outageGraceMs));
  }

  terminate(killAt: Instant): void {
    const soonest = earliest(killAt, this.#deadlines.kill);
    if (this.#killAt !== undefined && this.#killAt.awakeMs <= soonest.awakeMs) return;
    const isFirst = this.#killAt === undefined;
    this.#killAt = soonest;
    this.#wasTerminated = true;
    const pid = this.#child?.pid;
    if (isFirst && pid !== undefined) void endSession(pid, () => this.#killAt ?? soonest);
  }

  async #ended(pid: number, code: number | null, signal: NodeJS.Signals | null): Promise<void> {
    const leftBehindUntil = later(instant(), LEFT_BEHIND_MS);
    if (isAlive(pid)) {
      // Wait briefly before sending SIGTERM to the processes that the command left behind. If systemd or the like has
      // just sent SIGTERM to all processes, the watchdog learns of it meanwhile and does not send a second one.
      const term = setTimeout(() => {
        if (!this.#wasTerminated && isPast(this.#termCountsUntil)) signalSession(pid, 'SIGTERM');
        signalSession(pid, 'SIGCONT');
      }, DUPLICATE_WAIT_MS.holder);
      await awaitSession(pid, () => earliest(this.#killAt ?? this.#deadlines.kill, leftBehindUntil));
      clearTimeout(term);
    }
    this.#finish({ kind: 'ended', code, signal, at: instant(), wasTerminated: this.#wasTerminated });
  }

  /** Sends the final message to the parent process, which holds the lock, and exits. */
  #finish(message: FromWatchdog): void {
    if (!process.connected) process.exit();
    process.send?.(message, () => process.exit());
  }
}

// Rename this process so that `pkill node` misses it. A signal that reaches both this process and its lock-holding
// parent is assumed to have reached the supervised command too, and is not forwarded.
process.title = 'lock-watchdog';

let watchdog: Watchdog | undefined;

process.on('message', (message: ToWatchdog) => {
  switch (message.kind) {
    case 'start':
      watchdog = new Watchdog(message.deadlines, message.outageGraceMs);
      return watchdog.start(message);
    case 'hold':
      return watchdog?.hold(message.deadlines);
    case 'signal':
      return watchdog?.signal(message.name, 'holder');
    case 'end':
      return watchdog?.lost();
  }
});
process.on('disconnect', () => (watchdog === undefined ? process.exit() : watchdog.orphaned()));
// A bug in this supervising process must not leave the user's command running after its lock is lost.
process.on('uncaughtException', () => watchdog?.orphaned());
// Signals that are sent to the watchdog are forwarded to the command.
for (const name of ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT'] as const)
  process.on(name, () => watchdog?.signal(name, 'watchdog'));
process.send?.({ kind: 'ready' } satisfies FromWatchdog, () => undefined);
