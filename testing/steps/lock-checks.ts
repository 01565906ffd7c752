/** Notices when an instance checks a lock, by wrapping methods of the SDK. Production code thus pays nothing for it. */
import { Lease } from '../../client/api/lease.ts';
import { CronRun } from '../../client/recipes/cron/run.ts';
import { Term } from '../../client/recipes/elections/term.ts';
import { Grant } from '../../client/recipes/locks/grant.ts';
import { Assignment } from '../../client/recipes/workers/assignment.ts';
import { currentInstance } from '../globals/instance.ts';
import { currentPlace, isCalledByQuorate } from './place.ts';

const CHECKS = ['assertHeld', 'whenHeld', 'state', 'remainingMs', 'signal', 'stopSignal'];

/** Installs the wrappers. Returns a function that removes them. */
export function watchLockChecks(): () => void {
  const restores = [
    ...[Grant, Term, CronRun, Assignment].flatMap(({ prototype }) => CHECKS.map((name) => watch(prototype, name))),
    watch(Lease.prototype, 'assertAlive'),
    watch(Lease.prototype, 'whenHeld'),
  ];
  return () => {
    for (const restore of restores) restore?.();
  };
}

function watch(prototype: object, name: string): (() => void) | undefined {
  const descriptor = Object.getOwnPropertyDescriptor(prototype, name);
  if (descriptor === undefined) return undefined;
  const part = 'value' in descriptor ? 'value' : 'get';
  const original = descriptor[part] as (...args: unknown[]) => unknown;
  function check(this: unknown, ...args: unknown[]): unknown {
    const result = original.apply(this, args);
    const steps = currentInstance.getStore()?.steps;
    if (steps === undefined || isCalledByQuorate(check)) return result;
    if (name === 'whenHeld') {
      // The check happens when the wait ends, and the application is then no longer on the stack.
      const place = currentPlace();
      return (result as Promise<void>).then(() => steps.checked(place));
    }
    steps.checked();
    return result;
  }
  Object.defineProperty(prototype, name, { [part]: check });
  return () => void Object.defineProperty(prototype, name, descriptor);
}
