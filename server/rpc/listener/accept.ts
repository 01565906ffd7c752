/**
 * A connection until the first word of HTTP is said on it: the TLS handshake where the address asks for one, whether the caller is let
 * in, which version of HTTP it speaks, and how long all that may take. Whoever is turned away is told why, and so is the log.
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

/** From the connection to the first word, the handshake included. */
export const arrivalMs = 10_000;
/** Callers that are on their way to it: as many as a member can shake hands with in that time. */
const ARRIVING_MAX = 4_096;
/** The log names an address and what is wrong with its callers this often at most. */
const LOG_INTERVAL_MS = 60_000;
/** Each record of a handshake begins with it, and neither version of HTTP does. */
const HANDSHAKE_RECORD = 22;
/** HTTP/2 begins with it, and no request of HTTP/1.1 does. */
const HTTP2_BEGIN = Buffer.from('PRI ');
/** HTTP/1.1 has no pings of its own: the system finds out that a caller is gone. */
const SILENCE_MS = 30_000;
/** Programs in Node.js say no more than that. */
const HUNG_UP = 'the caller hung up instead of speaking: it may not accept the certificate of this member';

export interface ReceptionParts {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Undefined: no address asks for TLS. */
  readonly certificates: Certificates | undefined;
  /** The first bytes wait in the socket. */
  readonly onReady: (socket: Socket) => void;
  /** The same for callers that do not speak HTTP/2. Default: they are treated as if they did. */
  readonly onHttp1?: ((socket: Socket) => void) | undefined;
}

interface Arrival {
  readonly socket: Socket;
  /** host:port of the caller. */
  readonly caller: string;
  hasSpoken: boolean;
  /** Why it is not let in, once that is known. */
  refusal: string | undefined;
  /** It has arrived, or will not. */
  over(): void;
}

export class Reception {
  readonly #parts: ReceptionParts;
  readonly #log: LogThrottle;
  readonly #tls: TlsServer | undefined;
  /** By `keyOf`, the oldest first: a socket of TLS does not tell on which one it stands. */
  readonly #arriving = new Map<string, Arrival>();

  constructor(parts: ReceptionParts) {
    this.#parts = parts;
    this.#log = new LogThrottle(parts.clock, LOG_INTERVAL_MS);
    this.#tls = parts.certificates === undefined ? undefined : this.#createTls(parts.certificates);
  }

  receive(socket: Socket, isSecure: boolean): void {
    if (this.#arriving.size >= ARRIVING_MAX && !this.#makeRoom()) {
      this.#say(callerOf(socket), `${ARRIVING_MAX} other callers have not spoken yet`);
      socket.destroy();
      return;
    }
    const arrival = this.#expect(socket);
    onFirstBytes(socket, (bytes) => {
      arrival.hasSpoken = true;
      const speaksTls = bytes[0] === HANDSHAKE_RECORD;
      if (isSecure && speaksTls) this.#tls?.emit('connection', socket);
      else if (isSecure) this.#refuse(arrival, socket, bytes, 'this port speaks TLS, not plain text: write https://');
      else if (speaksTls) this.#refuse(arrival, socket, bytes, 'this port speaks plain text, not TLS: write http://');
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

  /** At the cost of the one that has been silent for longest. */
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
      // Whoever is refused here is told why, which Node.js would not do.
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

/** Tells them apart as long as they stand. */
function keyOf(socket: Socket): string {
  return `${callerOf(socket)} ${socket.localPort}`;
}

function callerOf({ remoteAddress = '', remotePort = 0 }: Socket): string {
  return `${remoteAddress}:${remotePort}`;
}

/** As many as it takes to tell what is spoken. They stay in the socket, for whoever reads it next. */
function onFirstBytes(socket: Socket, use: (bytes: Buffer) => void): void {
  const pieces: Buffer[] = [];
  const look = (): void => {
    const piece = socket.read() as Buffer | null;
    // The end of what the caller says.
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
