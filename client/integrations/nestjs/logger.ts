import { inspect } from 'node:util';
import { Logger as NestLogger } from '@nestjs/common';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { Logger } from '../../lib/logger.ts';

/** Returns a client logger that writes to Nest's logger, with the context `Quorate`. */
export function nestLogger(): Logger {
  const nest = new NestLogger('Quorate');
  let lastDebug = '';
  const error = (message: string, cause: unknown): void =>
    isApplicationError(cause) ? nest.error(message, cause.stack) : nest.error(message);
  return {
    debug(message, details) {
      // Nest prints debug messages by default. In an outage, the client logs `connection lost` and `reconnecting` in
      // turn, several times per second.
      if (message === 'reconnecting' || message === lastDebug) return;
      lastDebug = message;
      nest.debug(`${message} ${inspect(details ?? {}, { breakLength: Infinity })}`);
    },
    info: (message) => nest.log(message),
    // Nest prints a stack trace only at the error level, and a failed job needs one.
    warn: (message, cause) => (isApplicationError(cause) ? error(message, cause) : nest.warn(message)),
    error,
  };
}

function isApplicationError(cause: unknown): cause is Error {
  return cause instanceof Error && !isQuorateError(cause);
}
