import { type Endpoints, parseEndpoints as parse } from '#common/endpoints.js';
import { invalidArgument } from './quorate-error.js';

export type { Endpoints };

/** Parses a list of endpoints for `quoratectl`. Throws INVALID_ARGUMENT. */
export function parseEndpoints(given: unknown): Endpoints {
  return parse(given, invalidArgument);
}
