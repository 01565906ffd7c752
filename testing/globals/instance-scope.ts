/** Gives the instances of one cluster their globals. The replacements are shared by all clusters that are open. */
import { currentNesting } from '../io/nesting.ts';
import { watchLockChecks } from '../steps/lock-checks.ts';
import { endIteration } from '../virtual/event-loop.ts';
import { currentInstance, type Instance } from './instance.ts';
import { type RealWaitDeps, watchRealWaits } from './real-waits.ts';
import { replaceGlobals } from './replacements.ts';
import { removeSigtermListeners } from './sigterm-listeners.ts';

const openScopes = new Set<InstanceScope>();
let restoreGlobals: (() => void) | undefined;
let restoreLockChecks: (() => void) | undefined;

export class InstanceScope {
  readonly #instances = new WeakSet<Instance>();
  readonly #stopWatching: () => void;
  readonly isVirtual: boolean;
  readonly onRealWait: RealWaitDeps['onRealWait'];

  constructor(isVirtual: boolean, onRealWait: RealWaitDeps['onRealWait']) {
    this.isVirtual = isVirtual;
    this.onRealWait = onRealWait;
    openScopes.add(this);
    if (isVirtual) restoreGlobals ??= replaceGlobals(InstanceScope.#reportWrite);
    this.#stopWatching = watchRealWaits({ isOwn: (instance) => this.#instances.has(instance), onRealWait });
  }

  static readonly #reportWrite = (instance: Instance, stack: string): void => {
    const scope = [...openScopes].find((open) => open.#instances.has(instance));
    scope?.onRealWait(instance, 'real I/O', stack);
  };

  /** Runs `callback`, and all async work that it starts, as code of `instance`. */
  enter(instance: Instance, callback: () => void): void {
    this.#instances.add(instance);
    if (instance.steps !== undefined && openScopes.has(this)) restoreLockChecks ??= watchLockChecks();
    if (this.isVirtual) endIteration();
    currentInstance.run(instance, callback);
  }

  close(): void {
    if (!openScopes.delete(this)) return;
    this.#stopWatching();
    removeSigtermListeners((owner) => this.#instances.has(owner));
    if (openScopes.size === 0) {
      currentInstance.disable();
      currentNesting.disable();
      restoreLockChecks?.();
      restoreLockChecks = undefined;
    }
    if ([...openScopes].some(({ isVirtual }) => isVirtual)) return;
    restoreGlobals?.();
    restoreGlobals = undefined;
  }
}
