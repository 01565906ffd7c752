/**
 * Counts client connections against the heap. A full member still accepts each new connection, which may be a probe or
 * an operator who frees space, but keeps only the newest of the connections that did not fit.
 */
import type { Socket } from 'node:net';
import type { HeapAccount } from '../../lib/heap-account.ts';
import { HEAP_GUARANTEED } from '../../lib/memory-budget.ts';
import type { CloseLog } from './close-log.ts';
import { isHeapReserved } from '../../lib/owners.ts';

/** The heap of an idle connection: its socket, its HTTP state and its timers. */
export const CONNECTION_BYTES = 10 * 1024;
const OVERFLOW_MAX = 64;

/** Retains CONNECTION_BYTES, unless that would leave no room for the streams of an operator's connection. */
export function tryRetainConnection(heap: HeapAccount): boolean {
  const spareBytes = Math.floor((heap.limitBytes * HEAP_GUARANTEED) / 2);
  if (!heap.tryRetain(CONNECTION_BYTES + spareBytes)) return false;
  heap.dismiss(spareBytes);
  return true;
}

export class ConnectionMemory {
  readonly #heap: HeapAccount;
  readonly #log: CloseLog;
  /** The connections that did not fit, with their owners, oldest first. */
  readonly #overflow = new Map<Socket, string>();

  constructor(heap: HeapAccount, log: CloseLog) {
    this.#heap = heap;
    this.#log = log;
  }

  add(socket: Socket, owner: string): void {
    this.#overflow.set(socket, owner);
    socket.once('close', () => this.#overflow.delete(socket));
    for (const [waiting, host] of this.#overflow) {
      if (isHeapReserved(this.#heap.owners.connections.of(host), this.#heap)) continue;
      if (!tryRetainConnection(this.#heap)) break;
      waiting.once('close', () => this.#heap.dismiss(CONNECTION_BYTES));
      this.#overflow.delete(waiting);
    }
    const [oldest] = this.#overflow.keys();
    if (oldest !== undefined && this.#overflow.size > OVERFLOW_MAX) this.#evict(oldest);
  }

  #evict(socket: Socket): void {
    const { retainedBytes, limitBytes } = this.#heap;
    const use = `${Math.round(retainedBytes)} of the heap's ${limitBytes} bytes are in use`;
    this.#log.warn(socket, 'heap', `${use}: keeping only the newest ${OVERFLOW_MAX} connections that do not fit`);
    this.#overflow.delete(socket);
    socket.destroy();
  }
}
