/** Who wants to know when a part of the state is not what it was. They look for themselves then. */
import type { ByteString } from '../../lib/bytes.js';
import type { Caller } from '../../state/model/caller.js';
import type { Command } from '../../state/model/command.js';
import type { Applied } from '../../state/model/result.js';

type AppliedListener = (command: Command, applied: Applied, caller: Caller) => void;

export class StateListeners {
  readonly #byName = new Map<ByteString, Set<() => void>>();
  readonly #onAuth = new Set<() => void>();
  readonly #onApplied = new Map<Command['kind'], AppliedListener>();

  /** When the holders or waiters of a name are others. Returns how to stop. */
  onGrants(name: ByteString, listener: () => void): () => void {
    const listeners = this.#byName.get(name) ?? new Set();
    this.#byName.set(name, listeners.add(listener));
    return () => {
      listeners.delete(listener);
      if (listeners.size === 0 && this.#byName.get(name) === listeners) this.#byName.delete(name);
    };
  }

  /** When somebody may do something else than before. Returns how to stop. */
  onAuth(listener: () => void): () => void {
    this.#onAuth.add(listener);
    return () => void this.#onAuth.delete(listener);
  }

  /** When a command of one of these kinds was applied, refused or not. Each kind has one listener at most. */
  onApplied(kinds: readonly Command['kind'][], listener: AppliedListener): void {
    for (const kind of kinds) this.#onApplied.set(kind, listener);
  }

  applied(command: Command, applied: Applied, caller: Caller): void {
    this.#onApplied.get(command.kind)?.(command, applied, caller);
  }

  grantsChanged(names: readonly ByteString[]): void {
    for (const name of names) for (const listener of [...(this.#byName.get(name) ?? [])]) listener();
  }

  authChanged(): void {
    for (const listener of [...this.#onAuth]) listener();
  }

  /** A snapshot became the state: anything may be different. */
  allChanged(): void {
    this.authChanged();
    this.grantsChanged([...this.#byName.keys()]);
  }
}
