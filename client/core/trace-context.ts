/**
 * Handles W3C Trace Context `traceparent` values. A traced lock request embeds its trace and span IDs in its unique ID
 * (the attempt ID). Members return the holder's ID to waiters, so that their spans can link to the holder's trace.
 */

const TRACEPARENT = /^00-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})$/;
const TRACED_ATTEMPT = /^[0-9a-f]{14}-([0-9a-f]{32})-([0-9a-f]{16})$/;
/** The random hex digits of a traced attempt ID. With the trace and span IDs, they fill its limit of 64 characters. */
const RANDOM_DIGITS = 14;

/** Returns `text` if it is a valid `traceparent`, and otherwise undefined. */
export function checkedTraceparent(text: unknown): string | undefined {
  return typeof text === 'string' && TRACEPARENT.test(text) ? text : undefined;
}

/** Embeds the trace and span IDs in a lock request's random `id`. Returns `id` unchanged for an unsampled trace. */
export function tracedAttempt(id: string, traceparent: string): string {
  const [, trace, span, flags = '00'] = TRACEPARENT.exec(traceparent) ?? [];
  const isRecorded = Number.parseInt(flags, 16) % 2 === 1;
  return isRecorded ? `${id.slice(0, RANDOM_DIGITS)}-${trace}-${span}` : id;
}

/** Returns the `traceparent` that is embedded in the ID of a lock request, or undefined if there is none. */
export function traceparentOf(attempt: string): string | undefined {
  const [, trace, span] = TRACED_ATTEMPT.exec(attempt) ?? [];
  return trace === undefined ? undefined : `00-${trace}-${span}-01`;
}
