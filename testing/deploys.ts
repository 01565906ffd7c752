/** Replaces the process of an instance as a deploy does: SIGTERM, SIGKILL after a grace period, and a successor. */
import type { ClientProcess } from './client-process.ts';
import { sigtermListenersOf } from './globals/sigterm-listeners.ts';
import type { Scheduler } from './scheduler.ts';
import type { Timeline } from './timeline.ts';

/** How often a deploy checks whether the old process has finished its shutdown. */
const POLL_MS = 10;

interface DeployDeps {
  readonly scheduler: Scheduler;
  readonly timeline: Timeline;
  readonly gracePeriodMs: number;
  readonly kill: (process: ClientProcess) => void;
  /** Starts the successor of a process, unless it has one. */
  readonly succeed: (process: ClientProcess) => void;
}

export class Deploys {
  /** The processes that a deploy is replacing. */
  readonly stopping = new Set<ClientProcess>();
  /** The number of deploys of each instance. */
  readonly counts = new Map<string, number>();
  readonly #deps: DeployDeps;

  constructor(deps: DeployDeps) {
    this.#deps = deps;
  }

  /** Returns whether a deploy can start now, and would be more than a kill. */
  canStop(old: ClientProcess): boolean {
    return old.process.isRunning && sigtermListenersOf(old).length > 0 && !this.stopping.has(old);
  }

  /** Sends SIGTERM now, and starts the successor `delayMs` after the process has closed its client or ended. */
  stop(old: ClientProcess, delayMs: number): void {
    const poll = (): void => {
      if (old.process.isEnded || old.client?.state === 'closed') this.#after(delayMs, () => this.#deps.succeed(old));
      else this.#after(POLL_MS, poll);
    };
    this.#begin(old);
    this.#terminate(old);
    poll();
  }

  /** Starts the successor now, and sends SIGTERM after `delayMs`. */
  replace(old: ClientProcess, delayMs: number): void {
    this.#begin(old);
    this.#deps.succeed(old);
    this.#after(delayMs, () => this.#terminate(old));
  }

  /** Ends a process that has called `process.exit`. Outside of a deploy, it restarts as a container does. */
  exit(old: ClientProcess, restartMs: number): void {
    if (old.process.isEnded) return;
    this.#deps.timeline.add(`${old.label} exits`);
    this.#deps.kill(old);
    if (!this.stopping.has(old)) this.#after(restartMs, () => this.#deps.succeed(old));
  }

  #begin(old: ClientProcess): void {
    this.stopping.add(old);
    this.counts.set(old.name, (this.counts.get(old.name) ?? 0) + 1);
  }

  #terminate(old: ClientProcess): void {
    const { timeline, gracePeriodMs, kill } = this.#deps;
    timeline.add(`${old.label} receives SIGTERM`);
    old.process.run(() => {
      const listeners = sigtermListenersOf(old);
      old.isTerminating = true;
      if (listeners.length === 0) kill(old);
      try {
        for (const listener of listeners) listener.call(process, 'SIGTERM');
      } catch (error) {
        old.crash(error);
      }
    });
    // Whether a real process would have exited is unknown, so the timers and calls of a closed one continue until then.
    this.#after(gracePeriodMs, () => {
      if (!old.process.isEnded && old.client?.state !== 'closed')
        timeline.add(`${old.label} is killed after the grace period of ${gracePeriodMs} ms`);
      kill(old);
      this.stopping.delete(old);
    });
  }

  #after(ms: number, action: () => void): void {
    const { scheduler } = this.#deps;
    scheduler.asTimer(() => scheduler.time.after(ms, action));
  }
}
