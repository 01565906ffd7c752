/** A call that streams both ways, as whoever answers it sees it: messages in and out, and back-pressure both ways. */
import { status } from '@grpc/grpc-js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { Credentials } from '../../member/auth/auth-member.js';
import { FramingError } from '../framing/message-splitter.js';

/** Who takes what comes. */
export interface StreamReader {
  message(bytes: Buffer): void;
  /** The caller says no more. */
  halfClosed(): void;
  /** The stream takes more, after a write that said it did not. */
  drained(): void;
  /** Whatever ended it; may be told again. */
  closed(): void;
}

export interface StreamStatus {
  readonly code: number;
  readonly details: string;
}

export interface MessageStream {
  /** Who opened it, as it says. */
  readonly credentials: Credentials;
  /** False: it wants no more before `drained`. */
  write(message: Buffer): boolean;
  pause(): void;
  resume(): void;
  /** After what was written. Nothing that comes is read any more. */
  end(why?: StreamStatus): void;
}

/** Throws what has another cause than the caller. */
export function refusalOf(error: unknown): StreamStatus {
  const isTooMuch = error instanceof QuorateError && error.code === 'TOO_MANY_REQUESTS';
  if (!isTooMuch && !(error instanceof FramingError)) throw error;
  const isTooLarge = isTooMuch || (error instanceof FramingError && error.isTooLarge);
  return { code: isTooLarge ? status.RESOURCE_EXHAUSTED : status.INTERNAL, details: error.message };
}
