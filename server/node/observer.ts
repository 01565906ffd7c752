/** Whoever measures what a member does. It changes nothing, and must not throw. */
import type { Command, Stamp } from '../state/model/command.js';
import type { Applied } from '../state/model/result.js';

export interface NodeObserver {
  /** A command is about to be applied. */
  applying(): void;
  /** It was. With a stamp it is a write of a session. */
  applied(command: Command, applied: Applied, stamp: Stamp | undefined): void;
  /** This member leads, and a lease was renewed that had so much left of its time. */
  renewed(leftMs: number, ttlMs: number): void;
}
