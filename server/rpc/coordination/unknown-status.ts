import { QuorateError } from '../../lib/quorate-error.ts';
import type { UnaryCalls } from '../call/unary-calls.ts';
import { UnknownStatusError } from '../call/errors.ts';

/** etcd's Lock and Election services report these errors with the status UNKNOWN. Clients recognize them by text. */
const CODES: ReadonlySet<string> = new Set([
  'EMPTY_KEY',
  'LEASE_NOT_FOUND',
  'REQUEST_TOO_LARGE',
  'USER_EMPTY',
  'PERMISSION_DENIED',
  'NO_SPACE',
  'CORRUPT',
]);

/** Wraps `calls`, so that the methods registered through it report the errors in CODES with the status UNKNOWN. */
export function withUnknownStatus(calls: UnaryCalls): Pick<UnaryCalls, 'serve'> {
  const rethrow = (error: unknown): never => {
    throw error instanceof QuorateError && CODES.has(error.code) ? new UnknownStatusError(error) : error;
  };
  return {
    serve: (service, method, handler, traits) =>
      calls.serve(service, method, (request, context) => handler(request, context).catch(rethrow), traits),
  };
}
