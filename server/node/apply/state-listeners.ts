/** Listeners for changes to locks and auth data, which read the new state themselves, and for applied commands. */
import type { ByteString } from '../../lib/bytes.ts';
import type { LogIndex } from '../../raft/types.ts';
import type { Caller } from '../../state/model/caller.ts';
import type { Command, Stamp } from '../../state/model/command.ts';
import type { Applied, StateWrite } from '../../state/model/result.ts';

/** The user and session that sent a command, and its place in the log. */
export interface CommandOrigin {
  readonly caller: Caller;
  readonly stamp: Stamp | undefined;
  readonly index: LogIndex;
}

type AppliedListener = (command: Command, applied: Applied, origin: CommandOrigin) => void;

/** Follows every change of the state machine. */
export interface StateFollower {
  applied(applied: Applied): void;
  /** The state machine has freed its data, because a snapshot is replacing it. */
  discarded(): void;
}

export class StateListeners {
  readonly #followers = new Set<StateFollower>();
  readonly #onGrants = new Map<ByteString | number, Set<() => void>>();
  readonly #onAuth = new Set<() => void>();
  readonly #onApplied = new Map<Command['kind'], readonly AppliedListener[]>();

  /**
   * Calls `listener` when the holders or waiters of a lock change, or when the one request with an arrival number does.
   * Returns an unsubscribe function.
   */
  onGrants(nameOrPlace: ByteString | number, listener: () => void): () => void {
    const listeners = this.#onGrants.get(nameOrPlace) ?? new Set();
    this.#onGrants.set(nameOrPlace, listeners.add(listener));
    return () => {
      listeners.delete(listener);
      if (listeners.size === 0 && this.#onGrants.get(nameOrPlace) === listeners) this.#onGrants.delete(nameOrPlace);
    };
  }

  /** Calls `listener` when users, roles or permissions change. Returns a function that unsubscribes. */
  onAuth(listener: () => void): () => void {
    this.#onAuth.add(listener);
    return () => void this.#onAuth.delete(listener);
  }

  /** Calls `listener` after each applied command of these kinds, even a rejected one. */
  onApplied(kinds: readonly Command['kind'][], listener: AppliedListener): void {
    for (const kind of kinds) this.#onApplied.set(kind, [...(this.#onApplied.get(kind) ?? []), listener]);
  }

  /** Returns a function that unsubscribes. */
  follow(follower: StateFollower): () => void {
    this.#followers.add(follower);
    return () => void this.#followers.delete(follower);
  }

  discarded(): void {
    for (const follower of this.#followers) follower.discarded();
  }

  applied(command: Command, applied: Applied, origin: CommandOrigin): void {
    if (this.#followers.size > 0) for (const follower of this.#followers) follower.applied(applied);
    const listeners = this.#onApplied.get(command.kind);
    if (listeners !== undefined) for (const listener of listeners) listener(command, applied, origin);
  }

  /** Notifies the listeners of the changed requests, and then those of the locks. */
  grantsChanged(names: readonly ByteString[], writes: readonly StateWrite[]): void {
    if (this.#onGrants.size === 0) return;
    for (const write of writes) {
      if (write.kind === 'putGrant') this.#notify(write.entry.place);
      else if (write.kind === 'deleteGrant') this.#notify(write.place);
    }
    for (const name of names) this.#notify(name);
  }

  authChanged(): void {
    for (const listener of [...this.#onAuth]) listener();
  }

  /** Notifies all lock and auth listeners, after a snapshot replaced the state. */
  allChanged(): void {
    this.authChanged();
    for (const key of [...this.#onGrants.keys()]) this.#notify(key);
  }

  #notify(key: ByteString | number): void {
    for (const listener of [...(this.#onGrants.get(key) ?? [])]) listener();
  }
}
