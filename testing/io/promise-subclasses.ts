/**
 * Lets virtual time wait for a subclass of Promise that the application has not awaited yet. An API client has already
 * started its request, whereas a query starts only in its own `then`. So the wait never calls that method, and takes no
 * virtual time: for a query, it costs only real time.
 */
import * as timers from 'node:timers';
import { types } from 'node:util';
import { currentInstance } from '../globals/instance.js';
import type { Scheduler } from '../scheduler.js';
import { fieldsOf, isStarted } from './values.js';

/** Captured at import, because a test may install fake timers. */
const { setTimeout, clearTimeout } = timers;

const WAIT_MS_MAX = 1_000;
/** The classes whose promise has not settled by itself, by the source of `then`: each run may define a class again. */
const lazyClasses = new Set<string>();
/** The classes that have settled late once, and got a second chance. After that, they probably wait for virtual time. */
const lateClasses = new Set<string>();
const LAZY_CLASSES_MAX = 1_000;

export class PromiseSubclasses {
  readonly #scheduler: Pick<Scheduler, 'freeze'>;
  /** The function that ends the wait for each promise. */
  readonly #releases = new WeakMap<object, () => void>();

  constructor(scheduler: Pick<Scheduler, 'freeze'>) {
    this.#scheduler = scheduler;
  }

  /** If `result` is a promise, stops virtual time until it settles or is released, for at most WAIT_MS_MAX. */
  waitFor(result: unknown): void {
    if (!types.isPromise(result) || this.#releases.has(result)) return;
    const source = String(Reflect.get(result, 'then'));
    if (lazyClasses.has(source)) return;
    const thaw = this.#scheduler.freeze();
    currentInstance.run(undefined, () => {
      let isReleased = false;
      const timer = setTimeout(() => {
        if (lazyClasses.size + lateClasses.size < LAZY_CLASSES_MAX) lazyClasses.add(source);
        thaw();
      }, WAIT_MS_MAX);
      const release = (): void => {
        isReleased = true;
        clearTimeout(timer);
        thaw();
      };
      this.#releases.set(result, release);
      void Promise.allSettled([result, ...fieldsOf(result).filter(isStarted)].map(settlementOf)).then(() => {
        if (!isReleased && !lateClasses.has(source) && lazyClasses.delete(source)) lateClasses.add(source);
        release();
      });
    });
  }

  /** Ends the wait for `value`, because the application awaits it or has made it a part of another query. */
  release(value: unknown): void {
    this.#releases.get(value as object)?.();
  }
}

/** Rejects at once if the subclass has another constructor than Promise. Such a class keeps its request in a field. */
function settlementOf(promise: Promise<unknown>): Promise<unknown> {
  return new Promise((resolve) => {
    const settle = (): void => resolve(undefined);
    void Promise.prototype.then.call(promise, settle, settle);
  });
}
