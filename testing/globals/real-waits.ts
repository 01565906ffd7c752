/**
 * Finds the real timers and real I/O that instances start. With virtual globals, a real timer comes from a function that
 * the application saved before the test, as in `const sleep = promisify(setTimeout)`, and is moved to virtual time.
 */
import { createHook } from 'node:async_hooks';
import * as timers from 'node:timers';
import type { Place } from '../steps/place.ts';
import { currentInstance, type Instance, placeIn } from './instance.ts';
import { DELAY_MS_MAX, VirtualTimer } from './virtual-timer.ts';

/** Captured at import, because a test may install fake timers. */
const { clearTimeout } = timers;

/** The async resources of files, connections, child processes and `node:crypto`. */
const IO_RESOURCE = /^(FSREQ(PROMISE|CALLBACK)|GETADDRINFOREQWRAP|(TCP|PIPE)CONNECTWRAP|PROCESSWRAP|\w+REQUEST)$/;

export type RealWait = 'a real timer' | 'real I/O';

/** A timer with the fields that Node.js has but does not document. Clearing the timer sets `_onTimeout` to null. */
interface RealTimer extends NodeJS.Timeout {
  _idleTimeout?: number;
  _repeat?: number | null;
  _timerArgs?: readonly unknown[];
}

export interface RealWaitDeps {
  /** Returns whether the instance belongs to this cluster. */
  readonly isOwn: (instance: Instance) => boolean;
  /** Receives I/O or a timer that stays real, with the stack trace of the call that started it. */
  readonly onRealWait: (instance: Instance, wait: RealWait, stack: string) => void;
}

/** Starts watching. Returns a function that stops it. */
export function watchRealWaits({ isOwn, onRealWait }: RealWaitDeps): () => void {
  const parked = new Set<RealTimer>();
  const init = (_id: number, type: string, _triggerId: number, resource: object): void => {
    if (type === 'PROMISE' || (type !== 'Timeout' && !IO_RESOURCE.test(type))) return;
    const instance = currentInstance.getStore();
    if (instance === undefined || !isOwn(instance)) return;
    const timer = resource as RealTimer;
    const trace = { stack: '' };
    Error.captureStackTrace(trace, init);
    // Loggers write with callbacks, and so does `node:fs/promises`.
    if (type === 'FSREQCALLBACK' && !trace.stack.includes('node:internal/fs/promises')) return;
    const place = placeIn(instance);
    void Promise.resolve().then(() => {
      // The synchronous functions of `node:crypto` create the same resources, but without a callback.
      if (type.endsWith('REQUEST') && !('ondone' in resource)) return;
      if (type !== 'Timeout') return onRealWait(instance, 'real I/O', trace.stack);
      // Node.js and test runners unreference their own timers, such as socket timeouts, and these must stay real.
      if (!timer.hasRef() || !timer._onTimeout) return;
      if (instance.isVirtual && timer._idleTimeout !== undefined) moveToVirtualTime(instance, timer, parked, place);
      else onRealWait(instance, 'a real timer', trace.stack);
    });
  };
  const hook = createHook({ init }).enable();
  return () => {
    hook.disable();
    for (const timer of parked) clearTimeout(timer);
  };
}

/** Postpones the real timer beyond any test, and calls its callback from a virtual timer unless it is cleared by then. */
function moveToVirtualTime(
  instance: Instance,
  real: RealTimer,
  parked: Set<RealTimer>,
  place: Place | undefined,
): void {
  const isInterval = typeof real._repeat === 'number';
  // Node.js drops the arguments when a timer is cleared.
  const args = real._timerArgs ?? [];
  const virtual: VirtualTimer = new VirtualTimer(
    instance,
    isInterval ? 'interval' : 'timeout',
    real._idleTimeout,
    () => {
      const callback: unknown = Reflect.get(real, '_onTimeout');
      if (typeof callback !== 'function') virtual.close();
      if (typeof callback !== 'function' || !isInterval) {
        parked.delete(real);
        clearTimeout(real);
        // `refresh` can start a timer again after it has fired.
        Reflect.set(real, '_onTimeout', callback);
      }
      if (typeof callback === 'function') Reflect.apply(callback, real, args);
    },
    place,
  );
  real._idleTimeout = DELAY_MS_MAX;
  parked.add(real.refresh().unref());
  real.refresh = () => {
    virtual.refresh();
    return real;
  };
}
