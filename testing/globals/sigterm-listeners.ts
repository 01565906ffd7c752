/**
 * The SIGTERM listeners of instances stay on the real `process`, where a test can emit the signal or remove them. This
 * module records which instance has added each listener, so that a deploy signals only that instance.
 */
import { currentInstance, type Instance, virtualInstance } from './instance.ts';

/** The wrapper that `once` creates has the application's function as its `listener`. */
type Listener = ((signal: 'SIGTERM') => void) & { readonly listener?: Listener };

const registrations = new Set<{ readonly owner: Instance; readonly listener: Listener }>();

/** Starts to record the listeners. Returns a function that stops the recording. */
export function watchSigtermListeners(): () => void {
  const emitter: NodeJS.EventEmitter = process;
  emitter.on('newListener', onAdded).on('removeListener', onRemoved);
  return () => void emitter.off('newListener', onAdded).off('removeListener', onRemoved);
}

/** Returns the listeners that `instance` has added, in the order in which `process.emit` would call them. */
export function sigtermListenersOf(instance: Instance): readonly Listener[] {
  const own = [...registrations].filter(({ owner }) => owner === instance).map(({ listener }) => listener);
  return (process.rawListeners('SIGTERM') as Listener[]).filter((raw) => {
    // Several instances may have added the same function.
    const index = own.indexOf(raw.listener ?? raw);
    if (index >= 0) own.splice(index, 1);
    return index >= 0;
  });
}

/** Returns the number of listeners without those of other instances. */
export function countSigtermListeners(instance: Instance): number {
  return process.rawListeners('SIGTERM').length - [...registrations].filter(({ owner }) => owner !== instance).length;
}

export function removeSigtermListeners(isAffected: (owner: Instance) => boolean): void {
  for (const { owner, listener } of registrations)
    if (isAffected(owner)) currentInstance.run(owner, () => process.off('SIGTERM', listener));
}

function onAdded(event: unknown, listener: Listener): void {
  const owner = virtualInstance();
  if (event !== 'SIGTERM' || owner === undefined) return;
  registrations.add({ owner, listener });
  shiftListenerLimit(1);
}

function onRemoved(event: unknown, raw: Listener): void {
  if (event !== 'SIGTERM') return;
  const matches = [...registrations].filter(({ listener }) => listener === (raw.listener ?? raw));
  const removed = matches.find(({ owner }) => owner === virtualInstance()) ?? matches.at(-1);
  if (removed !== undefined && registrations.delete(removed)) shiftListenerLimit(-1);
}

/** Many instances with one listener each are no leak, so they must not cause a MaxListenersExceededWarning. */
function shiftListenerLimit(change: number): void {
  const limit = process.getMaxListeners();
  if (limit > 0) process.setMaxListeners(limit + change);
}
