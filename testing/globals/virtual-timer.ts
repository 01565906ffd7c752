/** The handle of a virtual `setTimeout`, `setInterval` or `setImmediate`, with the methods of Node.js's handles. */
import { AsyncResource } from 'node:async_hooks';
import type { Timer } from '../../client/index.ts';
import type { Place } from '../steps/place.ts';
import { type Instance, placeIn } from './instance.ts';

export type TimerKind = 'timeout' | 'interval' | 'immediate';

/** The longest delay that Node.js supports. */
export const DELAY_MS_MAX: number = 2 ** 31 - 1;
const IMMEDIATE_MS = 0.1;
/** Above the IDs of real timers, so that clearing a timer by its ID cannot hit one of the other sort. */
const FIRST_ID = 2 ** 48;

let nextId = FIRST_ID;
/** The pending timers of each instance whose numeric ID the application has read. */
const timersById = new WeakMap<Instance, Map<number, VirtualTimer>>();

export class VirtualTimer {
  readonly #id = nextId++;
  readonly #instance: Instance;
  readonly #kind: TimerKind;
  readonly #ms: number;
  readonly #place: Place | undefined;
  readonly #callback: () => unknown;
  /** Undefined once the timer is cleared. */
  #timer: Timer | undefined;
  #hasRef = true;

  /** Returns the virtual timer that a handle or numeric ID stands for. */
  static find(handle: unknown, instance: Instance | undefined): VirtualTimer | undefined {
    if (handle instanceof VirtualTimer) return handle;
    if (instance === undefined || (typeof handle !== 'number' && typeof handle !== 'string')) return undefined;
    return timersById.get(instance)?.get(Number(handle));
  }

  constructor(instance: Instance, kind: TimerKind, delay: unknown, callback: () => unknown, place = placeIn(instance)) {
    const ms = Number(delay);
    this.#instance = instance;
    this.#kind = kind;
    this.#place = place;
    this.#ms = ms >= 1 && ms <= DELAY_MS_MAX ? Math.trunc(ms) : 1;
    // The callback sees the stores of the application's AsyncLocalStorage, as with a real timer.
    this.#callback = AsyncResource.bind(callback);
    this.#timer = this.#start();
  }

  refresh(): this {
    if (this.#timer === undefined) return this;
    this.#timer.cancel();
    this.#timer = this.#start();
    return this;
  }

  close(): this {
    this.#timer?.cancel();
    this.#timer = undefined;
    timersById.get(this.#instance)?.delete(this.#id);
    return this;
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  /**
   * A module may have saved Node.js's own `clearTimeout` or `clearImmediate`. The first sets `_onTimeout` to null, and the
   * second only reads `_onImmediate` and `_destroyed`. Both leave a handle alone once it is `_destroyed`.
   */
  get _onTimeout(): unknown {
    return this.#kind === 'immediate' ? undefined : this.#callback;
  }
  set _onTimeout(_callback: unknown) {
    this.close();
  }
  get _onImmediate(): unknown {
    return this.#kind === 'immediate' ? this.#callback : undefined;
  }
  get _destroyed(): boolean {
    if (this.#kind === 'immediate') this.close();
    return this.#timer === undefined;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  [Symbol.toPrimitive](): number {
    timersById.getOrInsertComputed(this.#instance, () => new Map()).set(this.#id, this);
    return this.#id;
  }

  #start(): Timer {
    const isImmediate = this.#kind === 'immediate';
    return this.#instance.setTimer(() => this.#fire(), isImmediate ? IMMEDIATE_MS : this.#ms, this.#place, isImmediate);
  }

  #fire(): void {
    if (this.#kind === 'interval') this.#timer = this.#start();
    else timersById.get(this.#instance)?.delete(this.#id);
    try {
      this.#callback();
    } catch (error) {
      this.#instance.crash(error);
    }
  }
}
