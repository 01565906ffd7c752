/** What the holder of a lock and the warden of its command tell each other. */
import type { Instant, Until } from './deadlines.js';

export type ToWarden =
  | {
      readonly kind: 'start';
      readonly command: string;
      readonly args: readonly string[];
      /** Beside that of the warden. */
      readonly environment: Readonly<Record<string, string>>;
      readonly until: Until;
    }
  /** The lock is held for longer. */
  | { readonly kind: 'hold'; readonly until: Until }
  | { readonly kind: 'signal'; readonly name: NodeJS.Signals }
  /** The lock is lost. */
  | { readonly kind: 'end' };

export interface Ended {
  readonly kind: 'ended';
  /** Null: a signal has ended it. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** When nothing was left of it. */
  readonly at: Instant;
  /** The warden had to end it, because the lock was lost or about to be. */
  readonly isCutShort: boolean;
}

export type FromWarden =
  /** It can be told what to start. Until then much time may have passed. */
  | { readonly kind: 'ready' }
  /** `pid` is that of its process group and session as well. */
  | { readonly kind: 'started'; readonly pid: number }
  /** `code`: of the system, such as ENOENT. */
  | { readonly kind: 'notStarted'; readonly code: string; readonly message: string }
  | Ended;
