/**
 * The warden of a command that runs under a lock: a process of its own, so that the command ends in time also when the holder is stopped
 * or killed. It starts the command, and lets it run only as long as the holder has said.
 * See server/adr/0026.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import type { FromWarden, ToWarden } from './messages.js';
import { awaitSession, endSession, isAlive, signalSession } from './process-session.js';
import { DUPLICATE_WAIT_MS, SignalRelay } from './signal-relay.js';
import { type Instant, instant, isPast, later, type Until } from './deadlines.js';

/** The machine may have slept: so often the clocks are looked at. */
const LOOK_MS = 50;
/** Somebody else may have the lock already. */
const LOST_MS = 1_000;
/** What a command leaves behind when it ends may take so long. */
const LEFT_BEHIND_MS = 5_000;

class Warden {
  #until: Until;
  #killAt: Instant | undefined;
  #child: ChildProcess | undefined;
  #isCutShort = false;
  /** Until then, the last TERM also counts for the processes that the command leaves behind. */
  #termCountsUntil = instant();
  readonly #relay = new SignalRelay((name) => {
    if (this.#child?.pid !== undefined) signalSession(this.#child.pid, name);
  });

  constructor(until: Until) {
    this.#until = until;
  }

  start({ command, args, environment }: Extract<ToWarden, { kind: 'start' }>): void {
    // The holder may have been stopped between its words and this moment.
    if (isPast(this.#until.term))
      return this.#say({ kind: 'ended', code: null, signal: null, at: instant(), isCutShort: true });
    const env = { ...process.env, ...environment };
    // A session of its own, and with it a process group.
    const notStarted = ({ code = '', message }: NodeJS.ErrnoException): void =>
      this.#say({ kind: 'notStarted', code, message });
    let child: ChildProcess;
    try {
      child = spawn(command, args, { stdio: ['inherit', 'inherit', 'inherit'], detached: true, env });
    } catch (error) {
      // Node.js emits the usual reasons, and throws others, such as ENOTDIR and E2BIG.
      return notStarted(error as NodeJS.ErrnoException);
    }
    this.#child = child;
    child.once('error', (error) => {
      if (child.pid === undefined) notStarted(error);
    });
    const { pid } = child;
    if (pid === undefined) return;
    // The holder may be gone: that is told by the end of the channel.
    process.send?.({ kind: 'started', pid } satisfies FromWarden, () => undefined);
    const looking = setInterval(() => {
      if (isPast(this.#until.term)) this.cutShort(this.#until.kill);
    }, LOOK_MS);
    child.once('exit', (code, signal) => {
      clearInterval(looking);
      void this.#ended(pid, code, signal);
    });
  }

  /** Never for less than before: a doubt of the holder's clocks is no news of the lock. */
  hold(until: Until): void {
    if (until.kill.awakeMs > this.#until.kill.awakeMs) this.#until = until;
  }

  signal(name: NodeJS.Signals, receiver: 'holder' | 'warden'): void {
    if (name === 'SIGTERM') this.#termCountsUntil = later(instant(), LEFT_BEHIND_MS);
    this.#relay.receive(name, receiver);
  }

  /** The lock is lost, or will be. */
  lost(): void {
    this.cutShort(later(instant(), LOST_MS));
  }

  /** The holder has died. Nobody else can have the lock before its lease is over. */
  orphaned(): void {
    if (this.#child === undefined) process.exit();
    this.cutShort(this.#until.kill);
  }

  cutShort(killAt: Instant): void {
    const { kill } = this.#until;
    const soonest = killAt.awakeMs < kill.awakeMs ? killAt : kill;
    if (this.#killAt !== undefined && this.#killAt.awakeMs <= soonest.awakeMs) return;
    const isFirst = this.#killAt === undefined;
    this.#killAt = soonest;
    this.#isCutShort = true;
    const pid = this.#child?.pid;
    if (isFirst && pid !== undefined) void endSession(pid, () => this.#killAt ?? soonest);
  }

  async #ended(pid: number, code: number | null, signal: NodeJS.Signals | null): Promise<void> {
    const leftBehindUntil = later(instant(), LEFT_BEHIND_MS);
    if (isAlive(pid)) {
      // Waits first: if a TERM to every process ended the command, the remaining processes have received it too.
      const term = setTimeout(() => {
        if (!this.#isCutShort && isPast(this.#termCountsUntil)) signalSession(pid, 'SIGTERM');
        signalSession(pid, 'SIGCONT');
      }, DUPLICATE_WAIT_MS.holder);
      await awaitSession(pid, () => {
        const killAt = this.#killAt ?? this.#until.kill;
        return killAt.awakeMs < leftBehindUntil.awakeMs ? killAt : leftBehindUntil;
      });
      clearTimeout(term);
    }
    this.#say({ kind: 'ended', code, signal, at: instant(), isCutShort: this.#isCutShort });
  }

  /** The last word. */
  #say(message: FromWarden): void {
    if (!process.connected) process.exit();
    process.send?.(message, () => process.exit());
  }
}

// A signal by name to `node` or `quoratectl` must miss the warden, or it would look like a signal to every process.
process.title = 'lock-warden';

let warden: Warden | undefined;

process.on('message', (message: ToWarden) => {
  switch (message.kind) {
    case 'start':
      warden = new Warden(message.until);
      return warden.start(message);
    case 'hold':
      return warden?.hold(message.until);
    case 'signal':
      return warden?.signal(message.name, 'holder');
    case 'end':
      return warden?.lost();
  }
});
process.on('disconnect', () => (warden === undefined ? process.exit() : warden.orphaned()));
// A fault in here must not leave the command to itself.
process.on('uncaughtException', () => warden?.orphaned());
// Whoever ends the warden means the command.
for (const name of ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT'] as const)
  process.on(name, () => warden?.signal(name, 'warden'));
process.send?.({ kind: 'ready' } satisfies FromWarden, () => undefined);
