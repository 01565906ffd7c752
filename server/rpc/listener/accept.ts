/**
 * Handles a new connection until its first HTTP bytes: the TLS handshake, the client certificate check, the choice
 * between HTTP/1.1 and HTTP/2, and a timeout for all of it. The reason for a rejection is logged and, if possible, sent
 * to the client.
 */
import type { Socket } from 'node:net';
import { createServer, type Server as TlsServer, TLSSocket } from 'node:tls';
import { type Clock, systemClock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import { type Certificates, useCertificates } from '../../tls/certificates.ts';
import { handshakeProblem } from '../../tls/handshake-problems.ts';
import { addressOn } from '../call/credentials.ts';
import { HandshakeQueue } from './handshake-queue.ts';
import { rejectConnection } from './reject.ts';
import { inheritUnixName } from './unix-socket.ts';

/** The time allowed for a connection's first bytes, and again from the start of its TLS handshake to its HTTP bytes. */
export const arrivalMs = 10_000;
/** Maximum connections whose first bytes or TLS handshake the member is waiting for. One more closes the oldest. */
export const PENDING_MAX = 4_096;
/** Minimum time between two warnings about the same host and reason. */
const LOG_INTERVAL_MS = 60_000;
/** The first byte of a TLS handshake record. Neither HTTP/1.1 nor HTTP/2 starts with it. */
const HANDSHAKE_RECORD = 22;
/** The start of the HTTP/2 connection preface. No HTTP/1.1 request starts with it. */
const HTTP2_BEGIN = Buffer.from('PRI ');
/** The TCP keepalive delay for HTTP/1.1 connections, which have no pings to detect a dead client. */
const TCP_KEEPALIVE_MS = 30_000;
/** Logged when a client leaves mid-handshake, as Node.js clients do, without a TLS alert, for an untrusted server. */
const DISCONNECTED =
  'the client disconnected before its first request: it may not accept the certificate of this member';

export interface AcceptorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The TLS certificates for `https` addresses. */
  readonly certificates?: Certificates | undefined;
  /** Receives each accepted HTTP/2 connection. Its first bytes are still unread in the socket. */
  readonly onConnection: (socket: Socket) => void;
  /** Receives each accepted HTTP/1.1 connection. Default: such connections also go to `onConnection`. */
  readonly onHttp1?: ((socket: Socket) => void) | undefined;
  /**
   * True on a peer port, where a disconnect during the handshake is not logged. A healthy member dials a peer by two
   * routes and drops the slower connection. If the dialing member rejects our certificate, that member logs the reason.
   */
  readonly isPeerPort?: boolean;
  /** Receives the time for which each TLS connection waited for its handshake to start. */
  readonly onHandshakeWait?: ((ms: number) => void) | undefined;
}

interface PendingConnection {
  readonly socket: Socket;
  /** The client's `host:port`. */
  readonly caller: string;
  hasSentData: boolean;
  /** The reason for rejecting the connection, once one is known. */
  refusal: string | undefined;
  /** Cancels the timeout and stops tracking the connection, whether it was accepted or not. */
  untrack(): void;
}

export class Acceptor {
  readonly #deps: AcceptorDeps;
  readonly #log: LogThrottle;
  readonly #tls: TlsServer | undefined;
  readonly #handshakes: HandshakeQueue;
  /**
   * Connections that have not sent their first HTTP bytes, oldest first. Keyed by client address, client port and local
   * port, which a TLS socket shares with its TCP socket: Node.js does not expose the TCP socket of a TLS socket.
   */
  readonly #pending = new Map<string, PendingConnection>();

  constructor(deps: AcceptorDeps) {
    this.#deps = deps;
    this.#log = new LogThrottle(deps.clock, LOG_INTERVAL_MS);
    // The queue paces real I/O, so it uses the system clock even if a test has frozen the member's clock.
    this.#handshakes = new HandshakeQueue(systemClock, deps.onHandshakeWait);
    this.#tls = deps.certificates === undefined ? undefined : this.#createTls(deps.certificates);
  }

  receive(socket: Socket, isSecure: boolean): void {
    if (isSecure) this.#handshakes.noteAccepted();
    const pending = this.#track(socket);
    onFirstBytes(socket, (bytes) => {
      const isTls = bytes[0] === HANDSHAKE_RECORD;
      if (isSecure && isTls) this.#queueHandshake(pending);
      else if (isSecure) this.#refuse(pending, socket, bytes, 'this port requires TLS: use https://');
      else if (isTls) this.#refuse(pending, socket, bytes, 'this port does not use TLS: use http://');
      else this.#ready(pending, socket, bytes);
    });
  }

  /** Stops tracking every pending connection, so that its end is not logged as a client's failure. */
  forgetPending(): void {
    for (const pending of this.#pending.values()) pending.untrack();
  }

  /** Closes the connections that wait for their handshake to start. */
  closeQueued(): void {
    this.#handshakes.clear();
  }

  /** A queued connection waits for the member, so neither `arrivalMs` nor PENDING_MAX applies until its turn. */
  #queueHandshake(pending: PendingConnection): void {
    const { socket } = pending;
    pending.untrack();
    this.#handshakes.add(socket, () => {
      this.#track(socket).hasSentData = true;
      this.#tls?.emit('connection', socket);
    });
  }

  #track(socket: Socket): PendingConnection {
    if (this.#pending.size >= PENDING_MAX) this.#evictOldest();
    const key = connectionKey(socket);
    const isPending = (): boolean => this.#pending.get(key) === pending;
    const timer = this.#deps.clock.setTimer(() => {
      pending.refusal ??= `no handshake within ${arrivalMs} ms`;
      socket.destroy();
    }, arrivalMs);
    const untrack = (): void => {
      timer.cancel();
      if (isPending()) this.#pending.delete(key);
    };
    const pending: PendingConnection = {
      socket,
      caller: addressOn(socket),
      hasSentData: false,
      refusal: undefined,
      untrack,
    };
    this.#pending.set(key, pending);
    socket.once('close', () => {
      // A client that disconnects without sending anything is a TCP probe, and is not logged.
      const reason = pending.refusal ?? (pending.hasSentData && !this.#deps.isPeerPort ? DISCONNECTED : undefined);
      if (isPending() && reason !== undefined) this.#logRejection(pending.caller, reason);
      untrack();
    });
    return pending;
  }

  /** Prefers a connection that has sent nothing, so that silent sockets cannot displace a handshake in progress. */
  #evictOldest(): void {
    const all = [...this.#pending.values()];
    const oldest = all.find(({ hasSentData }) => !hasSentData) ?? all[0];
    if (oldest === undefined) return;
    this.#logRejection(oldest.caller, `the oldest of ${PENDING_MAX} connections that have not sent a request yet`);
    oldest.untrack();
    oldest.socket.destroy();
  }

  #createTls(certificates: Certificates): TlsServer {
    const tls = createServer({
      ALPNProtocols: this.#deps.onHttp1 === undefined ? ['h2'] : ['h2', 'http/1.1'],
      requestCert: certificates.settings.requiresCallerCert,
      // We check the certificate ourselves, because Node.js would disconnect without telling the client why.
      rejectUnauthorized: false,
      handshakeTimeout: 2 * arrivalMs,
    });
    useCertificates(tls, certificates);
    tls.on('tlsClientError', (error, socket) => {
      inheritUnixName(socket);
      const pending = this.#pending.get(connectionKey(socket));
      if (pending !== undefined) pending.refusal ??= handshakeProblem(error);
      socket.destroy();
    });
    tls.on('secureConnection', (socket) => this.#onSecureConnection(socket, certificates));
    return tls;
  }

  #onSecureConnection(socket: TLSSocket, certificates: Certificates): void {
    inheritUnixName(socket);
    const pending = this.#pending.get(connectionKey(socket));
    if (pending === undefined) {
      socket.destroy();
      return;
    }
    // A renegotiation could replace the checked certificate, and HTTP/2 forbids it (RFC 9113, 9.2.1). Node.js reports
    // it as an error, but leaves the socket open.
    socket.on('error', () => socket.destroy()).disableRenegotiation();
    pending.refusal = certificates.refusalOf(socket);
    onFirstBytes(socket, (bytes) => {
      if (pending.refusal === undefined) this.#ready(pending, socket, bytes);
      else this.#refuse(pending, socket, bytes, pending.refusal);
    });
  }

  #ready(pending: PendingConnection, socket: Socket, firstBytes: Buffer): void {
    pending.untrack();
    const { onConnection, onHttp1 } = this.#deps;
    const negotiatedHttp2 = socket instanceof TLSSocket && socket.alpnProtocol === 'h2';
    if (onHttp1 === undefined || negotiatedHttp2 || firstBytes.subarray(0, HTTP2_BEGIN.length).equals(HTTP2_BEGIN)) {
      onConnection(socket);
      return;
    }
    pending.socket.setKeepAlive(true, TCP_KEEPALIVE_MS);
    onHttp1(socket);
  }

  #refuse(pending: PendingConnection, socket: Socket, firstBytes: Buffer, reason: string): void {
    pending.untrack();
    this.#logRejection(pending.caller, reason);
    rejectConnection(socket, firstBytes, reason, this.#deps.clock);
  }

  #logRejection(caller: string, reason: string): void {
    const host = caller.slice(0, caller.lastIndexOf(':'));
    if (this.#log.isDue(`${host} ${reason}`)) this.#deps.logger.warn('caller refused', { caller, reason });
  }
}

/** Returns a key that is unique among open connections and equal for a TCP socket and its TLS socket. */
function connectionKey(socket: Socket): string {
  return `${addressOn(socket)} ${socket.localPort}`;
}

/** Peeks at enough bytes to identify the protocol. The bytes stay in the socket for the next reader. */
function onFirstBytes(socket: Socket, use: (bytes: Buffer) => void): void {
  const pieces: Buffer[] = [];
  const peek = (): void => {
    const piece = socket.read() as Buffer | null;
    // The client closed its side of the connection.
    if (piece === null) return;
    pieces.push(piece);
    const bytes = Buffer.concat(pieces);
    if (bytes.length < HTTP2_BEGIN.length && HTTP2_BEGIN.subarray(0, bytes.length).equals(bytes)) {
      socket.once('readable', peek);
      return;
    }
    socket.unshift(bytes);
    use(bytes);
  };
  socket.once('readable', peek);
}
