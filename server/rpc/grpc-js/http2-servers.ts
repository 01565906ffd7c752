/** The HTTP/2 servers within a server of grpc-js: for what its options do not offer. */
import type { Http2Server } from 'node:http2';
import type { Server } from '@grpc/grpc-js';
import { assert } from '../../lib/assert.js';

/** grpc-js keeps it to itself; the version is pinned, and test/server/rpc/grpc-js/stream-hook.test.ts holds this against it. */
export function http2ServersOf(server: Server): readonly Http2Server[] {
  const { http2Servers } = server as unknown as { readonly http2Servers?: unknown };
  assert(http2Servers instanceof Map && http2Servers.size > 0, 'grpc-js has no HTTP/2 server');
  return [...(http2Servers.keys() as MapIterator<Http2Server>)];
}
