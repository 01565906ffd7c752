/** What the headers of a stream of HTTP/2 say about the call that it carries. */

export type CallHeaders = Readonly<Record<string, string | string[] | undefined>>;

export function hasGrpcContentType({ 'content-type': type }: CallHeaders): boolean {
  return typeof type === 'string' && type.startsWith('application/grpc');
}

/** A call of gRPC that is not compressed, with headers that make sense. */
export function isUncompressedGrpc(headers: CallHeaders): boolean {
  const { 'grpc-encoding': encoding, hasleader } = headers;
  return (
    headers[':method'] === 'POST' &&
    hasGrpcContentType(headers) &&
    (encoding === undefined || encoding === 'identity') &&
    (hasleader === undefined || hasleader === 'true')
  );
}
