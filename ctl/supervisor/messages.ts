/** The IPC messages between the lock holder and the watchdog process that runs its command. */
import type { Instant, Deadlines } from './deadlines.ts';

export type ToWatchdog =
  | {
      readonly kind: 'start';
      readonly command: string;
      readonly args: readonly string[];
      /** Variables that are added to the command's inherited environment, and override it. */
      readonly environment: Readonly<Record<string, string>>;
      readonly deadlines: Deadlines;
      /** The part of all deadlines that follows the lease's TTL. */
      readonly outageGraceMs?: number;
    }
  /** The lock's lease was renewed, which postpones the times at which the command gets SIGTERM and SIGKILL. */
  | { readonly kind: 'hold'; readonly deadlines: Deadlines }
  | { readonly kind: 'signal'; readonly name: NodeJS.Signals }
  /** The lock was lost, so the command must be terminated. */
  | { readonly kind: 'end' };

export interface Ended {
  readonly kind: 'ended';
  /** The exit code, or null if a signal ended the command. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** The time by which all processes in the command's POSIX session had exited. */
  readonly at: Instant;
  /** True if the watchdog process terminated the command because its lock was lost or about to expire. */
  readonly wasTerminated: boolean;
}

export type FromWatchdog =
  /** The watchdog process is waiting for `start`. Its startup can be slow on a busy machine. */
  | { readonly kind: 'ready' }
  /** The command has started. Its `pid` is also its process group ID and session ID. */
  | { readonly kind: 'started'; readonly pid: number }
  /** The command could not be spawned. `code` is the system error, such as ENOENT. */
  | { readonly kind: 'notStarted'; readonly code: string; readonly message: string }
  | Ended;
