/** Parses the W3C `traceparent` header of a request. The IDs are used only in log records. */

/** Log fields, with the names that OpenTelemetry uses. */
export interface TraceFields {
  readonly trace_id: string;
  readonly span_id: string;
}

/** Matches a W3C `traceparent` header and captures its trace and span IDs. Later versions may append more fields. */
const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-[0-9a-f]{2}(?:-|$)/;

/** Returns the trace and span IDs, or undefined if the header is missing or malformed. */
export function traceFields(traceparent: string | undefined): TraceFields | undefined {
  const [, trace, span] = TRACEPARENT.exec(traceparent ?? '') ?? [];
  return trace === undefined || span === undefined ? undefined : { trace_id: trace, span_id: span };
}
