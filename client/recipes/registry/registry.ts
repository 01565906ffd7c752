import { createHash } from 'node:crypto';
import type { InstanceState } from '../../../common/recipes/registry.ts';
import { closableIterator } from '../../api/closable-iterator.ts';
import { traceWork } from '../../api/tracing.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { ChangeSignal } from '../../calls/change-signal.ts';
import { withTimeout } from '../../calls/waiting.ts';
import { invalid } from '../../core/numbers.ts';
import { describeTimeouts } from '../../calls/timeout-errors.ts';
import { CALL_OPTIONS, checkOptions } from '../../core/option-names.ts';
import type { PlainOptions } from '../../core/plain-options.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { InstanceMirror, STALE_CHECK_MS } from './instance-mirror.ts';
import { type RegisterOptions, Registration } from './registration.ts';
import { checkName, type WorkDeps } from '../workers/worker.ts';

/** A registered instance of a service. */
export interface Instance {
  readonly id: string;
  readonly address: string;
  readonly metadata: Readonly<Record<string, unknown>>;
  readonly state: InstanceState;
}

/** The instances of a service, ordered by ID. */
export interface InstanceList {
  /** The instances that may get traffic. */
  readonly ready: readonly Instance[];
  /** The instances that are failing or draining. */
  readonly unavailable: readonly Instance[];
  /**
   * True while the client is disconnected, and the lists are the last ones that it has received. Also true for up to a
   * TTL after an outage, while `ready` has expired instances that may register again.
   */
  readonly stale: boolean;
}

interface Listed extends Omit<InstanceList, 'stale'> {
  /** The hash of the ID of each ready instance. */
  readonly hashes: readonly number[];
}

/** The live instances of one service. After the first read, the client follows them and answers from memory. */
export class Registry {
  static {
    describeTimeouts(this, 'registry', { register: 0, instances: 0, pick: 1 }, (self) => self.#deps);
  }

  readonly #deps: WorkDeps;
  readonly #service: string;
  #mirror: Promise<InstanceMirror> | undefined;
  /** The lists, until the mirror changes. */
  #listed: Listed | undefined;
  #turn: number;

  /** @internal */
  constructor(deps: WorkDeps, service: string) {
    checkName('the name of a service', service);
    this.#deps = deps;
    this.#service = service;
    // Clients that start together must not all begin with the same instance.
    this.#turn = deps.random.below(2 ** 16);
  }

  /**
   * Registers an instance, and resolves when the cluster has stored it.
   *
   * @example
   * ```ts
   * await using registration = await client.registry('api').register({ address: '10.0.0.7:8080' });
   * ```
   */
  async register(options: RegisterOptions): Promise<Registration> {
    return new Registration(this.#deps, this.#service, options).start();
  }

  /** Returns the current instances. Only the first call waits for the cluster, up to the client's timeout. */
  async instances(options: CallOptions = {}): Promise<InstanceList> {
    checkOptions('registry.instances', options, CALL_OPTIONS);
    const mirror = await this.#loaded(options);
    const { ready, unavailable } = this.#list(mirror);
    return { ready, unavailable, stale: mirror.isListStale };
  }

  /**
   * Returns a ready instance, or undefined if there is none. Without `key`, the instances take turns. With `key`, all
   * clients get the same instance, and a key moves only if its instance leaves or a new instance takes it over.
   */
  async pick(key?: string, options: CallOptions = {}): Promise<Instance | undefined> {
    if (key !== undefined && typeof key !== 'string') throw invalid('the key of registry.pick must be a string', key);
    checkOptions('registry.pick', options, CALL_OPTIONS);
    const { ready, hashes } = this.#list(await this.#loaded(options));
    if (key === undefined) return ready[(this.#turn += 1) % ready.length];
    // Rendezvous hashing: the instance with the highest score for the key wins.
    const keyHash = hashText(key);
    const scores = hashes.map((hash) => mix(hash ^ keyHash));
    return ready[scores.reduce((best, score, at) => (score > (scores[best] ?? 0) ? at : best), 0)];
  }

  /** Yields the instances now, and whenever they or `stale` change. A slow loop skips to the newest list. */
  watch(options: { readonly signal?: AbortSignal } & PlainOptions = {}): AsyncIterableIterator<InstanceList> {
    checkOptions('registry.watch', options, { signal: true });
    const ending = new AbortController();
    return closableIterator(this.#lists([ending.signal, options.signal]), () => ending.abort());
  }

  async *#lists(own: readonly (AbortSignal | undefined)[]): AsyncGenerator<InstanceList, void, undefined> {
    const ending = new AbortController();
    const { signal } = ending;
    const changes = new ChangeSignal(this.#deps.clock);
    const forgets = own.map((one) => onAbort(one, () => ending.abort()));
    // Like a watch, the loop ends when the client starts closing, unless it was started after that.
    const { stopSignal } = this.#deps.tasks;
    if (!stopSignal.aborted) forgets.push(onAbort(stopSignal, () => ending.abort()));
    try {
      const mirror = await this.#loaded({ signal, timeout: Infinity });
      forgets.push(
        mirror.onChange(() => changes.notify()),
        onAbort(mirror.signal, () => changes.notify()),
      );
      for (let last: InstanceList | undefined; !signal.aborted;) {
        mirror.signal.throwIfAborted();
        const { count } = changes;
        const { ready, unavailable } = this.#list(mirror);
        if (last?.ready !== ready || last.stale !== mirror.isListStale)
          yield (last = { ready, unavailable, stale: mirror.isListStale });
        await changes.after(count, STALE_CHECK_MS, signal);
      }
    } catch (error) {
      if (!signal.aborted && !isQuorateError(error, 'CLOSED')) throw error;
    } finally {
      for (const forget of forgets) forget();
    }
    await this.#deps.endLoop(() => own.some((one) => one?.aborted));
  }

  /** After a permanent error, such as PERMISSION_DENIED, the next call tries again. */
  #loaded({ signal, timeout = this.#deps.timeoutMs }: CallOptions): Promise<InstanceMirror> {
    const forget = (): void => (this.#mirror = this.#listed = undefined);
    this.#mirror ??= new InstanceMirror(this.#deps, this.#service, () => (this.#listed = undefined)).start({}).then(
      (mirror) => {
        onAbort(mirror.signal, forget);
        return mirror;
      },
      (error: unknown) => {
        forget();
        throw error;
      },
    );
    if (this.#listed !== undefined) return this.#mirror;
    return withTimeout(this.#deps.clock, { signal, timeout }, this.#mirror, 'the instances did not load in time');
  }

  #list(mirror: InstanceMirror): Listed {
    if (this.#listed !== undefined) return this.#listed;
    const all = mirror.instances().toSorted((a, b) => (a.id < b.id ? -1 : 1));
    const ready = all.filter(({ state }) => state === 'ready');
    const unavailable = all.filter(({ state }) => state !== 'ready');
    traceWork('registry.instances', this.#service, ready.length);
    const listed = { ready, unavailable, hashes: ready.map(({ id }) => hashText(id)) };
    if (!mirror.signal.aborted) this.#listed = listed;
    return listed;
  }
}

function hashText(text: string): number {
  return createHash('sha256').update(text).digest().readInt32BE();
}

/** Scrambles 32 bits with the final step of MurmurHash3. Clients of all releases must compute the same scores. */
function mix(bits: number): number {
  const once = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b);
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35);
  return twice ^ (twice >>> 16);
}
