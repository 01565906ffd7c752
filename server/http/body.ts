/** Reads a whole request body, with limits on its size and duration. */
import type { IncomingMessage } from 'node:http';
import { Http2ServerRequest } from 'node:http2';
import type { Clock } from '../lib/clock.ts';
import type { HeapAccount } from '../lib/heap-account.ts';
import { RequestMemory } from '../lib/request-memory.ts';

/** The time allowed for the whole body to arrive. */
const BODY_MS = 300_000;
/** Longest wait for the PING round trip that checks that an HTTP/2 body without content-length was not canceled. */
const ROUND_TRIP_MS_MAX = 1_000;

interface BodyDeps {
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly heap: HeapAccount;
}

/** The request body was too large (413), or too slow or aborted (408). */
export class BadBody extends Error {
  override readonly name = 'BadBody';
  readonly status: 408 | 413;

  constructor(status: 408 | 413, message: string) {
    super(message);
    this.status = status;
  }
}

/**
 * Resolves only if the request ends cleanly. Rejects with BadBody if it is aborted, too large or too slow. The body
 * counts against the heap while it arrives, because it is about to become strings: it can reject with TOO_MANY_REQUESTS.
 */
export function readBody(request: IncomingMessage, bytesMax: number, { clock, heap }: BodyDeps): Promise<Buffer> {
  const memory = new RequestMemory(heap);
  return receive(request, bytesMax, clock, memory).finally(() => memory.close());
}

function receive(
  request: IncomingMessage,
  bytesMax: number,
  clock: BodyDeps['clock'],
  memory: RequestMemory,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    const fail = (error: unknown): void => {
      timer.cancel();
      request.removeAllListeners('data');
      chunks.length = 0;
      reject(error);
    };
    const refuse = (status: 408 | 413, message: string): void => fail(new BadBody(status, message));
    const timer = clock.setTimer(() => refuse(408, `the request did not arrive within ${BODY_MS} ms`), BODY_MS);
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      chunks.push(chunk);
      if (bytes > bytesMax) return refuse(413, `the request body exceeds the limit of ${bytesMax} bytes`);
      try {
        memory.admit(chunk.length);
      } catch (error) {
        fail(error);
      }
    });
    const complete = (): void => {
      timer.cancel();
      resolve(Buffer.concat(chunks.splice(0)));
    };
    request.on('end', () => {
      if (!(request instanceof Http2ServerRequest) || bytes === 0 || 'content-length' in request.headers)
        return complete();
      // A Node.js client that cancels sends END_STREAM and only then RST_STREAM, so a truncated body without a
      // content-length looks complete. Wait one PING round trip to see whether a RST_STREAM follows.
      const { stream } = request;
      if (stream.session?.destroyed !== false) return;
      const decide = (): void => {
        unacknowledged.cancel();
        // Deferred because a canceling client's RST_STREAM may follow the PING ack in the same socket read.
        setImmediate(() => stream.closed || complete());
      };
      const unacknowledged = clock.setTimer(decide, ROUND_TRIP_MS_MAX);
      stream.session.ping(decide);
    });
    const onClose = (): void => refuse(408, 'the client disconnected');
    request.on('close', onClose);
    // The request may have closed while its handler was loading. In HTTP/2 it would still emit 'end', with an empty body.
    if (request instanceof Http2ServerRequest ? request.aborted : request.destroyed) onClose();
  });
}
