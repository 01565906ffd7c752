/** Creates the locks, semaphores and elections of a client, and drains them when it closes. */
import { type ObserveOptions, ObserveStream } from '../calls/stream/observe-stream.js';
import { withTimeout } from '../calls/waiting.js';
import { invalidArgument } from '../core/quorate-error.js';
import type { Namespace } from '../wire/key-range.js';
import type { GrantPorts } from '../grant/acquire.js';
import { Election } from './election.js';
import type { GrantKind } from '../grant/grant-trace.js';
import { Mutex, type MutexOptions, enclosingRuns } from './mutex.js';
import { RwLock } from './rw-lock.js';
import { Semaphore } from './semaphore.js';
import { ActiveTerms } from '../grant/terms.js';

export interface NamedRecipesParts extends Omit<GrantPorts, 'nameOf' | 'kept' | 'bodies' | 'terms'> {
  readonly namespace: Namespace;
  readonly observe: ObserveOptions;
}

const NOTHING = Buffer.alloc(0);

export class NamedRecipes {
  readonly #ports: GrantPorts;
  readonly #observe: ObserveOptions;

  constructor({ namespace = NOTHING, observe, ...ports }: NamedRecipesParts) {
    const nameOf = (kind: GrantKind, name: string): Buffer => {
      if (typeof name !== 'string' || name === '') {
        throw invalidArgument(`a ${kind} needs a name`);
      }
      return Buffer.concat([namespace, Buffer.from(`${kind}/${name}`)]);
    };
    this.#ports = { ...ports, nameOf, kept: { count: 0 }, bodies: new Map(), terms: new ActiveTerms() };
    this.#observe = observe;
  }

  /** Stops the callbacks of `Election.lead`. Resolves once they have resigned, or after `timeoutMs`. */
  async resign(timeoutMs: number): Promise<void> {
    await this.#ports.terms.end(this.#ports.clock, timeoutMs);
  }

  /** Waits up to `timeoutMs` for the callbacks of `Mutex.run`, except a callback that itself made this call. */
  async drainRuns(timeoutMs: number): Promise<void> {
    const { bodies, clock } = this.#ports;
    const around = enclosingRuns();
    const others = (): Promise<unknown>[] =>
      [...bodies].filter(([run]) => !around.includes(run)).map(([, work]) => work);
    const allEnded = async (): Promise<void> => {
      // Loop, because a finishing callback may pass its lock to a waiter whose callback then starts.
      for (let left = others(); left.length > 0; left = others()) await Promise.allSettled(left);
    };
    await withTimeout(clock, { timeout: timeoutMs }, allEnded()).catch(() => undefined);
  }

  /** Returns a mutex that acquires all of `names` atomically. */
  mutex(names: readonly string[], options?: MutexOptions): Mutex {
    return new Mutex(
      this.#ports,
      names.map((name) => this.#ports.nameOf('mutex', name)),
      options,
    );
  }

  /** Returns the mutex that keeps the runs of a schedule from overlapping. */
  cronLock(name: string): Mutex {
    return new Mutex(this.#ports, [this.#ports.nameOf('cron', name)], {}, 'cron');
  }

  rwLock(name: string): RwLock {
    return new RwLock(this.#ports, this.#ports.nameOf('rwLock', name));
  }

  semaphore(name: string, permits: number): Semaphore {
    return new Semaphore(this.#ports, this.#ports.nameOf('semaphore', name), permits);
  }

  election(name: string): Election {
    const named = this.#ports.nameOf('election', name);
    return new Election(this.#ports, named, () => new ObserveStream(named, this.#observe));
  }
}
