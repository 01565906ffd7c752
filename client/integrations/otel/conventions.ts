/** OpenTelemetry's semantic attributes for database clients, and conversions between spans and W3C `traceparent`. */
import type { Attributes, Span, SpanContext } from '@opentelemetry/api';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { Api } from './api.ts';
import type { Instruments } from './instruments.ts';

export const SYSTEM: Attributes = { 'db.system.name': 'quorate' };

/** Returns the `server.*` attributes for a member address of the form host:port. */
export function serverAttributes(member: string | undefined): Attributes {
  if (member === undefined) return {};
  const colon = member.lastIndexOf(':');
  const address = member.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
  return { 'server.address': address, 'server.port': Number(member.slice(colon + 1)) };
}

/** Returns the span attributes for an error, if any. They omit the message, because it may contain keys. */
export function errorAttributes(error: unknown): Attributes {
  if (error === undefined) return {};
  if (!isQuorateError(error)) return { 'error.type': error instanceof Error ? error.name : '_OTHER' };
  return { 'error.type': error.code, 'db.response.status_code': error.code };
}

/** Sets the status of a span to an error. `attributes` include `error.type`. */
export function failSpan(span: Span, attributes: Attributes, { SpanStatusCode }: Api): void {
  span.setAttributes(attributes);
  span.setStatus({ code: SpanStatusCode.ERROR, message: String(attributes['error.type']) });
}

export function endSpan(span: Span, error: unknown, { api, unended }: Instruments): void {
  if (error !== undefined) failSpan(span, errorAttributes(error), api);
  span.end();
  unended.delete(span);
}

/** Returns the W3C `traceparent` of a span, or undefined if the span is not part of a valid trace. */
export function formatTraceparent(span: Span, { isSpanContextValid }: Api): string | undefined {
  const context = span.spanContext();
  if (!isSpanContextValid(context)) return undefined;
  return `00-${context.traceId}-${context.spanId}-${context.traceFlags.toString(16).padStart(2, '0')}`;
}

export function parseTraceparent(traceparent: string): SpanContext {
  const [, traceId = '', spanId = '', flags = ''] = traceparent.split('-');
  return { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
}
