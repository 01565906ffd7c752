/** Loads `@opentelemetry/api`, an optional peer dependency. */
import type * as OpenTelemetry from '@opentelemetry/api';
import { QuorateError } from '../../core/quorate-error.ts';

export type Api = typeof OpenTelemetry;

const INSTALL = 'traces need @opentelemetry/api 1.9 or later: npm install @opentelemetry/api';

/** Imports the OpenTelemetry API. Rejects with UNSUPPORTED and an install hint if it is missing or too old. */
export async function loadApi(load: () => Promise<Partial<Api>> = () => import('@opentelemetry/api')): Promise<Api> {
  let api: Partial<Api>;
  try {
    api = await load();
  } catch (error) {
    throw new QuorateError('UNSUPPORTED', { detail: INSTALL, cause: error });
  }
  if (isRecent(api)) return api;
  throw new QuorateError('UNSUPPORTED', { detail: `the @opentelemetry/api that is installed is too old; ${INSTALL}` });
}

/** Returns whether the API is version 1.9 or later, which can add links to a span that has already started. */
function isRecent(api: Partial<Api>): api is Api {
  const { trace, INVALID_SPAN_CONTEXT, metrics } = api;
  if (trace === undefined || INVALID_SPAN_CONTEXT === undefined || metrics === undefined) return false;
  return 'addLink' in trace.wrapSpanContext(INVALID_SPAN_CONTEXT);
}
