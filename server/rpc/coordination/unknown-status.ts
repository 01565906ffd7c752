/**
 * etcd's Lock and Election services report these errors with the gRPC status UNKNOWN, unlike its other services. Their
 * clients recognize the errors by text.
 */
import { QuorateError } from '../../lib/quorate-error.js';
import type { UnaryHandler } from '../call/unary-calls.js';
import { UnknownStatusError } from '../call/errors.js';

const untypedCodes: ReadonlySet<string> = new Set([
  'EMPTY_KEY',
  'LEASE_NOT_FOUND',
  'REQUEST_TOO_LARGE',
  'USER_EMPTY',
  'PERMISSION_DENIED',
  'NO_SPACE',
  'CORRUPT',
]);

export function untyped<Request, Response>(handler: UnaryHandler<Request, Response>): UnaryHandler<Request, Response> {
  return async (request, context) => {
    try {
      return await handler(request, context);
    } catch (error) {
      throw error instanceof QuorateError && untypedCodes.has(error.code) ? new UnknownStatusError(error) : error;
    }
  };
}
