/** Counts the responses that a console view decodes against the member's heap. */
import { overheadBytes } from '../../lib/decoded-bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { RequestMemory } from '../../lib/request-memory.ts';
import { type InProcessTransport, localStatusOf } from '../../rpc/call/in-process.ts';

/** A view holds a decoded response together with the SDK's objects for it. */
const COPIES = 2;

/** Returns a transport that fails a unary call if its response does not fit into `memory`. It is for reads only. */
export function meteredTransport(transport: InProcessTransport, memory: RequestMemory): InProcessTransport {
  const baseBytes = memory.bytes;
  return {
    stream: (...parameters) => transport.stream(...parameters),
    unary: (method, request, options, done) =>
      transport.unary(method, request, options, (status, response) => {
        try {
          // A view that reads several pages keeps little of the earlier ones, so only the largest counts.
          if (response !== undefined) memory.reserveTotal(baseBytes + COPIES * overheadBytes(method, response));
        } catch (error) {
          if (!(error instanceof QuorateError)) throw error;
          return done(localStatusOf(error), undefined);
        }
        done(status, response);
      }),
  };
}
