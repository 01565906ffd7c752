/**
 * The functions that dependencies receive for the application's callbacks. A callback keeps its proxy across calls, so
 * that a dependency can find a listener again to remove it.
 */
import type { SimProcess } from '../virtual/process.ts';
import type { Method } from './values.ts';

/** A call to which the application has passed a callback. */
export interface CallbackUser {
  /** Undefined for a call of the scenario. */
  readonly process: SimProcess | undefined;
  readonly self: unknown;
  readonly name: string;
  /** `starting` while the method runs, and then what it has returned. */
  readonly form: 'starting' | 'promise' | 'builder' | 'callback' | 'done';
  readonly hasCalledBack: boolean;
  onCall(callback: Method, self: unknown, args: unknown[]): unknown;
}

class Binding {
  readonly proxy: Method;
  #calls: readonly CallbackUser[];
  latest: CallbackUser;

  /** `latest` is the last call of the process that owns the proxy. It receives the events of a listener. */
  constructor(callback: Method, latest: CallbackUser) {
    this.latest = latest;
    this.#calls = [latest];
    this.proxy = new Proxy(callback, { apply: (_, self, args) => this.#caller().onCall(callback, self, args) });
  }

  get pending(): readonly CallbackUser[] {
    return this.#calls.filter(({ form }) => form !== 'done' && form !== 'builder');
  }

  add(call: CallbackUser): void {
    this.#calls = [...this.pending, call];
    if (call.process === this.latest.process) this.latest = call;
  }

  /** Concurrent calls with the same callback are assumed to call it in the order of their starts. */
  #caller(): CallbackUser {
    const { pending } = this;
    const starting = pending.findLast(({ form }) => form === 'starting');
    return starting ?? pending.find(({ hasCalledBack }) => !hasCalledBack) ?? pending.at(-1) ?? this.latest;
  }
}

export class CallbackProxies {
  /** For each callback, one binding per process. */
  readonly #bindings = new WeakMap<Method, readonly Binding[]>();

  proxyOf(callback: Method, call: CallbackUser): Method {
    const live = this.#bindings.get(callback)?.filter(({ latest }) => latest.process?.isEnded !== true) ?? [];
    const known =
      live.find(({ latest }) => latest.process === call.process) ??
      // The scenario may remove the listener of an instance, which takes another method of the same object.
      live.find(({ latest }) => call.process === undefined && latest.self === call.self && latest.name !== call.name);
    if (known === undefined) {
      const binding = new Binding(callback, call);
      this.#bindings.set(callback, [...live, binding]);
      return binding.proxy;
    }
    // Concurrent queries finish in any order, so each needs its own proxy for a deterministic order of the results.
    if (callback.length > 1 && known.pending.some(({ form, name }) => form === 'callback' && name === call.name))
      return new Binding(callback, call).proxy;
    known.add(call);
    return known.proxy;
  }
}
