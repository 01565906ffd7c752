/**
 * The gateway's streaming methods over WebSockets, for browsers. Each message in either direction is one JSON object.
 * Browsers cannot set headers, so the token may be sent as `Sec-WebSocket-Protocol: Bearer, TOKEN`.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { type WebSocket, WebSocketServer } from 'ws';
import type { HeapAccount } from '../../lib/heap-account.ts';
import type { CloseLog } from '../../rpc/listener/close-log.ts';
import type { Caller } from '../caller.ts';
import { toGatewayFailure, streamFailure } from './failures.ts';
import { messageFromJson } from './json-request.ts';
import { openJsonStream } from './json-stream.ts';
import type { GatewayMethod } from './methods.ts';

/** Responses are paused while the WebSocket has this many unsent bytes. */
const UNSENT_BYTES_MAX = 256 * 1024;
const BEARER = 'Bearer';
/** The WebSocket close codes (RFC 6455, section 7.4.1). */
const closeCodes = { done: 1_000, badMessage: 1_007, failed: 1_011 } as const;

export class WebSockets {
  readonly #server: WebSocketServer;
  readonly #bytesMax: number;
  readonly #closeLog: CloseLog;
  readonly #heap: HeapAccount;

  /** `bytesMax` is the maximum size of an incoming message. */
  constructor(bytesMax: number, closeLog: CloseLog, heap: HeapAccount) {
    this.#heap = heap;
    this.#bytesMax = bytesMax;
    this.#closeLog = closeLog;
    this.#server = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      maxPayload: bytesMax,
      handleProtocols: (protocols) => protocols.has(BEARER) && BEARER,
    });
  }

  take(request: IncomingMessage, socket: Socket, head: Buffer, method: GatewayMethod, caller: Caller): void {
    this.#server.handleUpgrade(request, socket, head, (opened) => {
      // `ws` closes the connection after any error. Log only its WS_ERR_ codes: limits and protocol errors.
      opened.on('error', ({ code = '', message }: NodeJS.ErrnoException) => {
        if (code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') {
          this.#closeLog.warn(socket, code, `a WebSocket message exceeds ${this.#bytesMax} bytes`);
        } else if (code.startsWith('WS_ERR_')) this.#closeLog.warn(socket, code, message);
      });
      bridge(opened, method, { ...caller, metadata: { ...caller.metadata, ...tokenIn(request) } }, this.#heap);
    });
  }
}

function tokenIn({ headers }: IncomingMessage): Readonly<Record<string, string>> {
  const [word, token] = (headers['sec-websocket-protocol'] ?? '').split(',').map((part) => part.trim());
  return word === BEARER && token !== undefined ? { token } : {};
}

function bridge(socket: WebSocket, method: GatewayMethod, caller: Caller, heap: HeapAccount): void {
  let isFull = false;
  const stream = openJsonStream(method, caller, {
    suffix: '',
    write({ json, isLast }) {
      socket.send(json, { binary: false, fin: isLast }, () => {
        if (!isFull || socket.bufferedAmount >= UNSENT_BYTES_MAX) return;
        isFull = false;
        stream.resume();
      });
      isFull = socket.bufferedAmount >= UNSENT_BYTES_MAX;
      return !isFull;
    },
    end(status) {
      if (status.name !== 'OK') socket.send(streamFailure(status));
      socket.close(status.name === 'OK' ? closeCodes.done : closeCodes.failed);
    },
  });
  socket.on('message', (data: Buffer) => {
    try {
      socket.pause();
      stream.send(messageFromJson(method.request, data.toString(), heap), () => socket.resume());
    } catch (error) {
      if (!stream.isMidResponse()) socket.send(streamFailure(toGatewayFailure(error)));
      socket.close(closeCodes.badMessage);
      stream.cancel();
      socket.resume();
    }
  });
  socket.on('close', () => stream.cancel());
}
