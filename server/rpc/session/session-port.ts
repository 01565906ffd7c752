/**
 * The transport-independent interface of sessions: encoded frames of session.proto in and out, with backpressure both
 * ways. The gRPC service uses it (session-service.ts), and so can an embedding program or a simulator.
 */

import type { Origin } from '../../stats/call-stats.ts';
import type { Caller } from '../../state/model/caller.ts';

/** The transport's side of one client's session stream. The member calls it to send messages to the client. */
export interface SessionSink {
  /** Sends a frame, and always accepts it. Returns false if the member should wait for `SessionExchange.drained`. */
  write(frame: Buffer): boolean;
  /**
   * Requests that the transport stop delivering client frames. It should stop promptly, because the member buffers
   * every frame that still arrives.
   */
  pause(): void;
  resume(): void;
  /** Ends the stream after the frames already written. */
  end(): void;
}

/** The member's side of an exchange, which is one client's stream of session frames. The transport calls it. */
export interface SessionExchange {
  /** Delivers one message from the client. The member keeps the buffer, so the transport must not reuse it. */
  receive(frame: Buffer): void;
  /** Reports that the client has sent its last frame and is waiting for its remaining replies. */
  halfClosed(): void;
  /** Reports that the transport accepts messages again after `SessionSink.write` returned false. */
  drained(): void;
  /** Reports that the client has canceled or disconnected. Idempotent, and unnecessary after `SessionSink.end`. */
  close(): void;
}

export interface SessionSource {
  /** Opens a session stream for the user `caller` (default: none) at the address `origin` (default: this process). */
  open(sink: SessionSink, caller?: Caller, origin?: Origin): SessionExchange;
}
