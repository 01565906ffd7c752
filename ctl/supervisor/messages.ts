/** The IPC messages between the lock holder and the watchdog process that runs its command. */
import type { Instant, Deadlines } from './deadlines.js';

export type ToWatchdog =
  | {
      readonly kind: 'start';
      readonly command: string;
      readonly args: readonly string[];
      /**
       * Environment variables for the command, in addition to those that it inherits. They override inherited values.
       */
      readonly environment: Readonly<Record<string, string>>;
      readonly deadlines: Deadlines;
    }
  /** The lease was renewed, which extends the deadlines. */
  | { readonly kind: 'hold'; readonly deadlines: Deadlines }
  | { readonly kind: 'signal'; readonly name: NodeJS.Signals }
  /** The lock was lost, so the command must be terminated. */
  | { readonly kind: 'end' };

export interface Ended {
  readonly kind: 'ended';
  /** The exit code, or null if a signal ended the command. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** When the last process of the command's session had exited. */
  readonly at: Instant;
  /** True if the watchdog terminated the command because the lock was lost or about to expire. */
  readonly wasTerminated: boolean;
}

export type FromWatchdog =
  /** The watchdog has started up, which may take long on a busy machine, and is waiting for `start`. */
  | { readonly kind: 'ready' }
  /** The command has started. Its `pid` is also its process group ID and session ID. */
  | { readonly kind: 'started'; readonly pid: number }
  /** The command could not be spawned. `code` is the system error, such as ENOENT. */
  | { readonly kind: 'notStarted'; readonly code: string; readonly message: string }
  | Ended;
