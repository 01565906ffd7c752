/**
 * Lets virtual time wait for a subclass of Promise that the application has not awaited yet. An API client has already
 * started its request, whereas a query starts only in its own `then`. So the wait never calls that method, and takes no
 * virtual time: for a query, it costs only real time.
 */
import * as timers from 'node:timers';
import { inspect, types } from 'node:util';
import { currentInstance } from '../globals/instance.ts';
import type { Scheduler } from '../scheduler.ts';
import { fieldsOf, isStarted } from './values.ts';

/** Captured at import, because a test may install fake timers. */
const { setInterval, clearInterval } = timers;

const POLL_MS = 5;
/** About a second. The limit counts polls, so that a stalled event loop does not use it up. */
const POLLS_MAX = 200;
/**
 * The classes whose promise has not settled by itself, by the source of `then`: each run may define a class again.
 * The function returns whether that promise has done so since.
 */
const lazyClasses = new Map<string, () => boolean>();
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

  /** If `result` is a promise, stops virtual time until it settles or is released, for at most POLLS_MAX polls. */
  waitFor(result: unknown): void {
    if (!types.isPromise(result) || this.#releases.has(result)) return;
    const source = String(Reflect.get(result, 'then'));
    if (lazyClasses.get(source)?.() === true && !lateClasses.has(source)) {
      lazyClasses.delete(source);
      lateClasses.add(source);
    }
    if (lazyClasses.has(source)) return;
    const thaw = this.#scheduler.freeze();
    currentInstance.run(undefined, () => {
      const parts = [...(hasPromiseConstructor(result) ? [result] : []), ...fieldsOf(result).filter(isStarted)];
      let wasSettledAtRelease: boolean | undefined;
      const hasSettledByItself = (): boolean => wasSettledAtRelease ?? !parts.some(isPending);
      const end = (): void => {
        clearInterval(timer);
        thaw();
      };
      let polls = 0;
      const timer = setInterval(() => {
        if (hasSettledByItself()) return end();
        if (++polls < POLLS_MAX) return;
        if (lazyClasses.size + lateClasses.size < LAZY_CLASSES_MAX) lazyClasses.set(source, hasSettledByItself);
        end();
      }, POLL_MS);
      this.#releases.set(result, () => {
        wasSettledAtRelease = hasSettledByItself();
        end();
      });
    });
  }

  /** Ends the wait for `value`, because the application awaits it or has made it a part of another query. */
  release(value: unknown): void {
    this.#releases.get(value as object)?.();
  }
}

/** Only `inspect` reads the state of a promise without a handler, which would hide an unhandled rejection. */
function isPending(promise: Promise<unknown>): boolean {
  return /^[^{]*\{\s*<pending>/.test(inspect(promise, { depth: 0, customInspect: false, colors: false }));
}

/** Returns false if the subclass has another constructor than Promise. Such a class keeps its request in a field. */
function hasPromiseConstructor({ constructor }: Promise<unknown>): boolean {
  try {
    void Object.assign(new Promise(() => undefined), { constructor }).then();
    return true;
  } catch {
    return false;
  }
}
