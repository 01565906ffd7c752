/** Checks that can reject a call before anything is sent. */
import { QuorateError } from '../core/quorate-error.js';
import { canceled } from './waiting.js';

/** The maximum number of pending calls per client. */
const WAITING_MAX = 65_536;

export interface Admission {
  readonly isClosing: boolean;
  readonly waiting: number;
  readonly requestBytes: number;
  /**
   * The member's request size limit. The client checks it before sending, because a larger request could make the
   * member end the stream that other calls share.
   */
  readonly requestBytesMax: number;
}

/** Returns the error to reject the call with, or undefined if the call may be sent. */
export function admissionError(call: Admission, signal: AbortSignal | undefined): QuorateError | undefined {
  if (call.isClosing) return new QuorateError('CLOSED');
  if (signal?.aborted === true) return canceled(signal);
  if (call.requestBytes > call.requestBytesMax) {
    const detail = `${call.requestBytes} bytes, at most ${call.requestBytesMax}`;
    return new QuorateError('REQUEST_TOO_LARGE', { detail });
  }
  if (call.waiting < WAITING_MAX) return undefined;
  return new QuorateError('TOO_MANY_WAITING', { detail: `at most ${WAITING_MAX} calls can be pending` });
}
