/** Hooks for collecting statistics about the node. They must not change state or throw. */
import type { Command, Stamp } from '../state/model/command.js';
import type { Applied } from '../state/model/result.js';

export interface NodeObserver {
  /** Called before a command is applied. */
  applying(): void;
  /** Called after a command was applied. `stamp` is set for session writes. */
  applied(command: Command, applied: Applied, stamp: Stamp | undefined): void;
  /** Called on the leader when a lease is renewed. `leftMs` is the time that the lease had left. */
  renewed(leftMs: number, ttlMs: number): void;
}
