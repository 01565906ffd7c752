/** Listeners for changes to locks and auth data, which read the new state themselves, and for applied commands. */
import type { ByteString } from '../../lib/bytes.js';
import type { LogIndex } from '../../raft/types.js';
import type { Caller } from '../../state/model/caller.js';
import type { Command, Stamp } from '../../state/model/command.js';
import type { Applied } from '../../state/model/result.js';

/** The user and session that sent a command, and its place in the log. */
export interface CommandOrigin {
  readonly caller: Caller;
  readonly stamp: Stamp | undefined;
  readonly index: LogIndex;
}

type AppliedListener = (command: Command, applied: Applied, origin: CommandOrigin) => void;

export class StateListeners {
  readonly #byName = new Map<ByteString, Set<() => void>>();
  readonly #onAuth = new Set<() => void>();
  readonly #onApplied = new Map<Command['kind'], AppliedListener>();

  /** Calls `listener` when the holders or waiters of the lock `name` change. Returns an unsubscribe function. */
  onGrants(name: ByteString, listener: () => void): () => void {
    const listeners = this.#byName.get(name) ?? new Set();
    this.#byName.set(name, listeners.add(listener));
    return () => {
      listeners.delete(listener);
      if (listeners.size === 0 && this.#byName.get(name) === listeners) this.#byName.delete(name);
    };
  }

  /** Calls `listener` when users, roles or permissions change. Returns a function that unsubscribes. */
  onAuth(listener: () => void): () => void {
    this.#onAuth.add(listener);
    return () => void this.#onAuth.delete(listener);
  }

  /** Calls `listener` after each applied command of these kinds, even a rejected one. At most one listener per kind. */
  onApplied(kinds: readonly Command['kind'][], listener: AppliedListener): void {
    for (const kind of kinds) this.#onApplied.set(kind, listener);
  }

  applied(command: Command, applied: Applied, origin: CommandOrigin): void {
    this.#onApplied.get(command.kind)?.(command, applied, origin);
  }

  grantsChanged(names: readonly ByteString[]): void {
    for (const name of names) for (const listener of [...(this.#byName.get(name) ?? [])]) listener();
  }

  authChanged(): void {
    for (const listener of [...this.#onAuth]) listener();
  }

  /** Notifies all lock and auth listeners, after a snapshot replaced the state. */
  allChanged(): void {
    this.authChanged();
    this.grantsChanged([...this.#byName.keys()]);
  }
}
