/**
 * Serves pipelined HTTP/1.1 requests one at a time per connection, because each may depend on the effects of the
 * requests before it.
 */
import type { Socket } from 'node:net';
import type { HeapAccount } from '../lib/heap-account.ts';
import { REQUEST_BYTES, RequestMemory } from '../lib/request-memory.ts';
import type { CloseLog } from '../rpc/listener/close-log.ts';
import type { Exchange } from './reply.ts';
import { type Answer, text } from './routes.ts';

/**
 * Maximum pipelined requests queued per connection. More are rejected with 503: Node.js stops reading a socket only
 * when responses pile up, so the queue would otherwise grow without bound.
 */
const WAITING_MAX = 1_024;

/** Returns a function that passes each request to `serve` once the earlier requests of its connection have ended. */
export function pipelined(
  serve: (exchange: Exchange) => void,
  refuse: (exchange: Exchange, refusal: Answer) => void,
  heap: HeapAccount,
  log: CloseLog,
): (exchange: Exchange) => void {
  /** The queued requests of each connection that has a request in progress. */
  const queues = new WeakMap<Socket, Exchange[]>();
  const memories = new WeakMap<Socket, RequestMemory>();
  const tryAdmit = (socket: Socket): boolean => {
    const memory = memories.get(socket) ?? new RequestMemory(heap, 'low');
    if (!memories.has(socket)) socket.once('close', () => memory.close());
    memories.set(socket, memory);
    return !socket.destroyed && memory.tryAdmit(REQUEST_BYTES);
  };
  const start = (exchange: Exchange, socket: Socket): void => {
    void exchange.over.then(() => {
      const next = queues.get(socket)?.shift();
      if (next !== undefined) memories.get(socket)?.release(REQUEST_BYTES);
      // Drop the queued requests if their responses can no longer be sent.
      if (next === undefined || !socket.writable) queues.delete(socket);
      else start(next, socket);
    });
    serve(exchange);
  };
  return (exchange) => {
    const { socket } = exchange.request;
    const queue = queues.get(socket);
    if (queue === undefined) {
      queues.set(socket, []);
      start(exchange, socket);
    } else if (queue.length >= WAITING_MAX)
      refuse(exchange, text(503, `too many pipelined requests on this connection: the limit is ${WAITING_MAX}\n`));
    else if (tryAdmit(socket)) queue.push(exchange);
    else {
      // An error response would stay on the heap too, until the earlier requests have ended.
      const use = `requests use ${heap.reservedBytes} bytes of the heap, at most ${heap.requestBytesMax('low')}`;
      log.warn(socket, 'pipelining', `no room for a pipelined request: ${use}`);
      socket.destroy();
    }
  };
}
