/** Names the user, role, member or lock of an audited gRPC call. */

/** The request fields that identify a target. No other field is logged, so that a password cannot reach the log. */
const TARGET_FIELDS = ['name', 'user', 'role', 'key', 'rangeEnd', 'ID', 'targetID', 'peerURLs', 'version'];
/** Longer values are cut, because a call is audited even if its client has no permission. */
const VALUE_LENGTH_MAX = 256;

/** Returns text such as `user="alice" role="reader"`, or undefined if the call applies to the whole member or cluster. */
export function auditTargetOf(request: unknown): string | undefined {
  const { perm, ...rest } = request as { readonly perm?: object };
  const fields: Readonly<Record<string, unknown>> = { ...rest, ...perm };
  const parts = TARGET_FIELDS.filter((name) => name in fields).flatMap((name) => {
    const value = fields[name];
    const text = typeof value === 'bigint' ? value.toString(16) : String(value);
    return text === '' ? [] : `${name}=${JSON.stringify(text.slice(0, VALUE_LENGTH_MAX))}`;
  });
  return parts.length === 0 ? undefined : parts.join(' ');
}
