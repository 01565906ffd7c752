/** The HTTP/2 request headers of a gRPC call. */

export type CallHeaders = Readonly<Record<string, string | string[] | undefined>>;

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
