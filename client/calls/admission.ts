/** What keeps a call from being made at all: nothing was sent then. */
import { QuorateError } from '../core/quorate-error.js';
import { canceled } from './or-aborted.js';

/** Of one client. */
const WAITING_MAX = 65_536;

export interface Admission {
  readonly isClosing: boolean;
  readonly waiting: number;
  readonly requestBytes: number;
  /** A larger request would end the stream, and with it what others wait for. */
  readonly requestBytesMax: number;
}

/** Undefined: it may be made. */
export function admissionError(call: Admission, signal: AbortSignal | undefined): QuorateError | undefined {
  if (call.isClosing) return new QuorateError('CLOSED');
  if (signal?.aborted === true) return canceled(signal);
  if (call.requestBytes > call.requestBytesMax) {
    const detail = `${call.requestBytes} bytes, at most ${call.requestBytesMax}`;
    return new QuorateError('REQUEST_TOO_LARGE', { detail });
  }
  if (call.waiting < WAITING_MAX) return undefined;
  return new QuorateError('TOO_MANY_WAITING', { detail: `at most ${WAITING_MAX} calls wait at a time` });
}
