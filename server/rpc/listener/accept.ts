/**
 * Handles a new connection until its first HTTP bytes: the TLS handshake, the client certificate check, the choice
 * between HTTP/1.1 and HTTP/2, and a timeout for all of it. The reason for a rejection is logged and sent to the
 * client.
 */
import type { Socket } from 'node:net';
import { createServer, type Server as TlsServer, TLSSocket } from 'node:tls';
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { LogThrottle } from '../../lib/log-throttle.js';
import type { Certificates } from '../../tls/certificates.js';
import { handshakeProblem } from '../../tls/handshake-problems.js';
import { useCertificates } from '../../tls/secure-server.js';
import { turnAway } from './reject.js';

/** The time allowed from accepting a connection to its first HTTP bytes, including the TLS handshake. */
export const arrivalMs = 10_000;
/** Maximum connections that have not sent HTTP bytes yet: about as many handshakes as a member completes in 10 s. */
const ARRIVING_MAX = 4_096;
/** Minimum time between two warnings about the same host and reason. */
const LOG_INTERVAL_MS = 60_000;
/** The first byte of a TLS handshake record. Neither HTTP/1.1 nor HTTP/2 starts with it. */
const HANDSHAKE_RECORD = 22;
/** The start of the HTTP/2 connection preface. No HTTP/1.1 request starts with it. */
const HTTP2_BEGIN = Buffer.from('PRI ');
/** The TCP keepalive delay for HTTP/1.1 connections, which have no pings to detect a dead client. */
const SILENCE_MS = 30_000;
/**
 * Logged when a client leaves mid-handshake. Node.js clients do so, without a TLS alert, if they reject our
 * certificate.
 */
const HUNG_UP = 'the client disconnected before its first request: it may not accept the certificate of this member';

export interface ReceptionParts {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The TLS certificates, or undefined if no address uses TLS. */
  readonly certificates: Certificates | undefined;
  /** Receives each accepted HTTP/2 connection. Its first bytes are still unread in the socket. */
  readonly onReady: (socket: Socket) => void;
  /** Receives each accepted HTTP/1.1 connection. Default: such connections also go to `onReady`. */
  readonly onHttp1?: ((socket: Socket) => void) | undefined;
}

interface Arrival {
  readonly socket: Socket;
  /** The client's `host:port`. */
  readonly caller: string;
  hasSpoken: boolean;
  /** The reason for rejecting the connection, once one is known. */
  refusal: string | undefined;
  /** Cancels the timeout and stops tracking the connection, whether it was accepted or not. */
  over(): void;
}

export class Reception {
  readonly #parts: ReceptionParts;
  readonly #log: LogThrottle;
  readonly #tls: TlsServer | undefined;
  /** Pending connections, oldest first. Keyed by `keyOf` because a TLS socket does not expose its TCP socket. */
  readonly #arriving = new Map<string, Arrival>();

  constructor(parts: ReceptionParts) {
    this.#parts = parts;
    this.#log = new LogThrottle(parts.clock, LOG_INTERVAL_MS);
    this.#tls = parts.certificates === undefined ? undefined : this.#createTls(parts.certificates);
  }

  receive(socket: Socket, isSecure: boolean): void {
    if (this.#arriving.size >= ARRIVING_MAX && !this.#makeRoom()) {
      this.#say(callerOf(socket), `${ARRIVING_MAX} other connections are still in their handshake`);
      socket.destroy();
      return;
    }
    const arrival = this.#expect(socket);
    onFirstBytes(socket, (bytes) => {
      arrival.hasSpoken = true;
      const speaksTls = bytes[0] === HANDSHAKE_RECORD;
      if (isSecure && speaksTls) this.#tls?.emit('connection', socket);
      else if (isSecure) this.#refuse(arrival, socket, bytes, 'this port requires TLS: use https://');
      else if (speaksTls) this.#refuse(arrival, socket, bytes, 'this port does not use TLS: use http://');
      else this.#ready(arrival, socket, bytes);
    });
  }

  #expect(socket: Socket): Arrival {
    const key = keyOf(socket);
    const isArriving = (): boolean => this.#arriving.get(key) === arrival;
    const timer = this.#parts.clock.setTimer(() => {
      arrival.refusal ??= `no handshake within ${arrivalMs} ms`;
      socket.destroy();
    }, arrivalMs);
    const over = (): void => {
      timer.cancel();
      if (isArriving()) this.#arriving.delete(key);
    };
    const arrival: Arrival = { socket, caller: callerOf(socket), hasSpoken: false, refusal: undefined, over };
    this.#arriving.set(key, arrival);
    socket.once('close', () => {
      // A client that disconnects without sending anything is a TCP probe, and is not logged.
      const reason = arrival.refusal ?? (arrival.hasSpoken ? HUNG_UP : undefined);
      if (isArriving() && reason !== undefined) this.#say(arrival.caller, reason);
      over();
    });
    return arrival;
  }

  /** Closes the oldest pending connection that has sent nothing. Returns false if there is none. */
  #makeRoom(): boolean {
    for (const arrival of this.#arriving.values()) {
      if (arrival.hasSpoken) continue;
      this.#say(arrival.caller, `the oldest of ${ARRIVING_MAX} connections that have not sent a request yet`);
      arrival.over();
      arrival.socket.destroy();
      return true;
    }
    return false;
  }

  #createTls(certificates: Certificates): TlsServer {
    const tls = createServer({
      ALPNProtocols: this.#parts.onHttp1 === undefined ? ['h2'] : ['h2', 'http/1.1'],
      requestCert: certificates.settings.requiresCallerCert,
      // We check the certificate ourselves, because Node.js would disconnect without telling the client why.
      rejectUnauthorized: false,
      handshakeTimeout: 2 * arrivalMs,
    });
    useCertificates(tls, certificates);
    tls.on('tlsClientError', (error, socket) => {
      const arrival = this.#arriving.get(keyOf(socket));
      if (arrival !== undefined) arrival.refusal ??= handshakeProblem(error);
      socket.destroy();
    });
    tls.on('secureConnection', (socket) => this.#shaken(socket, certificates));
    return tls;
  }

  #shaken(socket: TLSSocket, certificates: Certificates): void {
    const arrival = this.#arriving.get(keyOf(socket));
    if (arrival === undefined) {
      socket.destroy();
      return;
    }
    socket.on('error', () => undefined);
    arrival.refusal = certificates.refusalOf(socket);
    onFirstBytes(socket, (bytes) => {
      if (arrival.refusal === undefined) this.#ready(arrival, socket, bytes);
      else this.#refuse(arrival, socket, bytes, arrival.refusal);
    });
  }

  #ready(arrival: Arrival, socket: Socket, firstBytes: Buffer): void {
    arrival.over();
    const { onReady, onHttp1 } = this.#parts;
    const negotiatedHttp2 = socket instanceof TLSSocket && socket.alpnProtocol === 'h2';
    if (onHttp1 === undefined || negotiatedHttp2 || firstBytes.subarray(0, HTTP2_BEGIN.length).equals(HTTP2_BEGIN)) {
      // RFC 9113, section 9.2.1. Node.js reports a renegotiation as an error, but leaves the socket open.
      if (socket instanceof TLSSocket) socket.on('error', () => socket.destroy()).disableRenegotiation();
      onReady(socket);
      return;
    }
    arrival.socket.setKeepAlive(true, SILENCE_MS);
    onHttp1(socket);
  }

  #refuse(arrival: Arrival, socket: Socket, firstBytes: Buffer, reason: string): void {
    arrival.over();
    this.#say(arrival.caller, reason);
    turnAway(socket, firstBytes, reason, this.#parts.clock);
  }

  #say(caller: string, reason: string): void {
    const host = caller.slice(0, caller.lastIndexOf(':'));
    if (this.#log.isDue(`${host} ${reason}`)) this.#parts.logger.warn('caller refused', { caller, reason });
  }
}

/** Returns a key that is unique among open connections and equal for a TCP socket and its TLS socket. */
function keyOf(socket: Socket): string {
  return `${callerOf(socket)} ${socket.localPort}`;
}

function callerOf({ remoteAddress = '', remotePort = 0 }: Socket): string {
  return `${remoteAddress}:${remotePort}`;
}

/** Peeks at enough bytes to identify the protocol. The bytes stay in the socket for the next reader. */
function onFirstBytes(socket: Socket, use: (bytes: Buffer) => void): void {
  const pieces: Buffer[] = [];
  const look = (): void => {
    const piece = socket.read() as Buffer | null;
    // The client closed its side of the connection.
    if (piece === null) return;
    pieces.push(piece);
    const bytes = Buffer.concat(pieces);
    if (bytes.length < HTTP2_BEGIN.length && HTTP2_BEGIN.subarray(0, bytes.length).equals(bytes)) {
      socket.once('readable', look);
      return;
    }
    socket.unshift(bytes);
    use(bytes);
  };
  socket.once('readable', look);
}
