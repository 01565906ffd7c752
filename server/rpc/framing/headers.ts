/** The HTTP/2 request headers of a gRPC call. */

export type CallHeaders = Readonly<Record<string, string | string[] | undefined>>;

/** Runs for every call, so it compares a prefix: `MIMEType` takes ten times as long. */
export function hasGrpcContentType({ 'content-type': type }: CallHeaders): boolean {
  return typeof type === 'string' && type.startsWith('application/grpc');
}

/**
 * Returns whether the built-in gRPC server can handle these headers: an uncompressed gRPC POST in which etcd's
 * `hasleader` (require leader) header is absent or "true".
 */
export function isUncompressedGrpc(headers: CallHeaders): boolean {
  const { 'grpc-encoding': encoding, hasleader } = headers;
  return (
    headers[':method'] === 'POST' &&
    hasGrpcContentType(headers) &&
    (encoding === undefined || encoding === 'identity') &&
    (hasleader === undefined || hasleader === 'true')
  );
}

/** The units of the `grpc-timeout` header, in milliseconds. For example, `100m` is 100 ms. */
const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

/** Parses a `grpc-timeout` header. Returns Infinity if it is absent, and undefined if it is malformed. */
export function timeoutMsFrom(header: string | string[] | undefined): number | undefined {
  if (header === undefined) return Infinity;
  const [, digits, unit] = (typeof header === 'string' && /^(\d{1,8})([HMSmun])$/.exec(header)) || [];
  const scale = unitMs[unit ?? ''];
  return scale === undefined ? undefined : Number(digits) * scale;
}
