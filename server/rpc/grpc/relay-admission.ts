/** Reserves heap for a request before it is relayed to grpc-js, such as plain HTTP over HTTP/2. */
import type { HeapAccount } from '../../lib/heap-account.ts';
import { RequestMemory } from '../../lib/request-memory.ts';
import { errorTrailers, wireStatusOf } from '../call/errors.ts';
import { hasGrpcContentType } from '../framing/headers.ts';
import type { RequestHeaders } from '../http2/hpack-decoder.ts';
import { encodeHeaders } from '../http2/hpack-encoder.ts';
import type { DataReader, Http2Stream } from '../http2/stream.ts';
import { trailersOnly } from './trailers.ts';

/** Both ends of a Node.js HTTP/2 stream, and the request and response objects of its handler. */
const RELAYED_BYTES = 16 * 1024;
const TOO_MANY_REQUESTS = 429;

/** Calls `relay` if the request fits into the heap. Otherwise it responds with TOO_MANY_REQUESTS. */
export function admitRelayed(
  stream: Http2Stream,
  headers: RequestHeaders,
  heap: HeapAccount,
  relay: () => DataReader | undefined,
): DataReader | undefined {
  const memory = new RequestMemory(heap);
  try {
    memory.admit(RELAYED_BYTES);
  } catch (error) {
    const failure = wireStatusOf(error);
    const plain = (): Buffer => encodeHeaders({ ':status': TOO_MANY_REQUESTS, ...errorTrailers(failure) });
    stream.respond(hasGrpcContentType(headers) ? trailersOnly(failure) : plain(), true);
    return undefined;
  }
  const reader = relay();
  return {
    data: (bytes) => reader?.data(bytes),
    ended: () => reader?.ended(),
    drained: () => reader?.drained(),
    closed() {
      memory.close();
      reader?.closed();
    },
  };
}
