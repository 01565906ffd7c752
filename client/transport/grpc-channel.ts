/**
 * A grpc-js channel whose connection attempts have deadlines. Without one, an attempt to reach an address that drops packets
 * blocks the channel until the kernel gives up, about two minutes later. When a deadline passes, the channel closes its sockets
 * and fails its calls, and the owner creates a new channel.
 */
import type { Socket } from 'node:net';
import { type ChannelOptions, Client, connectivityState, status, type StatusObject } from '@grpc/grpc-js';
import { abortableTarget } from '../../common/platform/abortable-target.ts';
import { Dialer } from '../../common/platform/dialer.ts';
import { authorityOf, socketPathOf } from '../lib/address.ts';
import type { Clock, Timer } from '../lib/clock.ts';
import { isDialFailure } from './connect-failure.ts';
import { callStatus } from './grpc-status.ts';
import { openTunnel } from './proxy-tunnel.ts';
import type { TlsMaterial } from './tls-credentials.ts';
import type { CallStatus, Connection } from './transport.ts';

/**
 * The timeout for DNS resolution, and for the TLS and HTTP/2 handshakes. A new attempt would not speed up either: the
 * system resolver waits 5 s for each of up to three servers, and a busy member takes handshakes in order.
 */
export const QUEUE_TIMEOUT_MS = 20_000;
/** The timeout for opening the TCP connection, including the tunnel through a proxy. */
export const DIAL_TIMEOUT_MS = 3_000;
/** How long an established connection may take to send its last frames after `close`. */
const LINGER_MS = 1_000;
/** A channel is replaced after this many connection attempts, because its AbortSignal can retain their sockets. */
export const DIALS_MAX = 16;
const PROXY_FAILED = 'the proxy did not connect to it';
/** The message of ERR_HTTP2_OUT_OF_STREAMS, whose code grpc-js does not report. */
const OUT_OF_STREAMS = 'internal client error: No stream ID is available';

export interface ChannelSettings {
  /** `host:port` or `unix://path` of the member. */
  readonly address: string;
  /** An HTTP proxy that connects to the member. */
  readonly proxy: URL | undefined;
  readonly tls: TlsMaterial | undefined;
  readonly options: ChannelOptions;
  readonly clock: Clock;
}

const PHASES = { 'name resolution': 'resolving', 'TCP connection': 'connecting', handshake: 'handshaking' } as const;
type Phase = keyof typeof PHASES;

export class GrpcChannel {
  readonly client: Client;
  readonly #settings: ChannelSettings;
  readonly #sockets = new AbortController();
  #socket: Socket | undefined;
  /** The phase and deadline timer of the connection attempt in progress, if any. */
  #attempt: { readonly phase: Phase; readonly timer: Timer } | undefined;
  #dials = 0;
  #closeReason: string | undefined;

  /** The caller must start a call immediately, which dials the name's IP addresses from the index `offset`. */
  constructor(settings: ChannelSettings, offset: number) {
    const { address, proxy, tls } = settings;
    this.#settings = settings;
    const dialed = proxy === undefined ? address : `${proxy.hostname}:${proxy.port || 80}`;
    const path = socketPathOf(address);
    const uri = path === undefined ? (`dns:${dialed}` as const) : (`unix:${path}` as const);
    const { target, options } = abortableTarget(uri, this.#sockets.signal, offset);
    const prepare = (socket: Socket): Promise<Socket> =>
      this.#onSocket(socket).then(() => tls?.secure(socket, authorityOf(address)) ?? socket);
    const credentials = new Dialer(prepare, { isSecure: tls !== undefined, onDial: () => this.#onDial() });
    this.client = new Client(target, credentials, { ...settings.options, ...options });
    this.#enter('name resolution', QUEUE_TIMEOUT_MS);
    this.#followState();
  }

  /** Why the channel closed itself (a connect timeout, too many dials or no stream ID left), if it has. */
  get closeReason(): string | undefined {
    return this.#closeReason;
  }

  get phase(): Connection['phase'] {
    const state = this.#state;
    if (state === connectivityState.READY) return 'established';
    if (
      this.#attempt === undefined ||
      state === connectivityState.TRANSIENT_FAILURE ||
      state === connectivityState.SHUTDOWN
    )
      return 'closed';
    return PHASES[this.#attempt.phase];
  }

  /** Bytes received on the latest socket. This includes partial messages, which grpc-js does not report. */
  get bytesReceived(): number {
    return this.#socket?.bytesRead ?? 0;
  }

  /**
   * Converts the status of a call on this channel, and names the cause if the call failed for lack of a connection.
   * Closes the channel if its HTTP/2 stream IDs are used up, because grpc-js would fail every later call on it.
   */
  statusOf(ended: StatusObject, wasSent: boolean): CallStatus {
    if (ended.code === status.INTERNAL && ended.details.includes(OUT_OF_STREAMS)) {
      this.#closeReason = 'the connection has no HTTP/2 stream ID left';
      this.close();
      return { name: 'UNAVAILABLE', text: this.#closeReason, wasSent: false };
    }
    const converted = callStatus(ended, wasSent);
    if (ended.code !== status.UNAVAILABLE) return converted;
    const isProxyDown = this.#settings.proxy !== undefined && isDialFailure(ended.details);
    return { ...converted, text: this.#closeReason ?? (isProxyDown ? PROXY_FAILED : converted.text) };
  }

  /** Closes the channel if it is idle and has made DIALS_MAX connection attempts. */
  closeIfSpent(): void {
    if (this.#dials < DIALS_MAX || this.#state !== connectivityState.IDLE) return;
    this.#closeReason = 'the connection was closed';
    this.close();
  }

  /** Closes the channel and all its sockets. Safe to call again. */
  close(): void {
    const state = this.#state;
    if (state === connectivityState.SHUTDOWN) return;
    this.client.close();
    if (state === connectivityState.READY) setTimeout(() => this.#sockets.abort(), LINGER_MS).unref();
    else this.#sockets.abort();
  }

  get #state(): connectivityState {
    return this.client.getChannel().getConnectivityState(false);
  }

  #followState(): void {
    const state = this.#state;
    if (state === connectivityState.READY || state === connectivityState.SHUTDOWN) {
      this.#attempt?.timer.cancel();
      this.#attempt = undefined;
    }
    if (state === connectivityState.SHUTDOWN) return;
    this.client.getChannel().watchConnectivityState(state, Infinity, () => this.#followState());
  }

  // Only the first connection attempt starts the TCP connect timeout. grpc-js retries repeatedly, so a timeout that
  // restarted with each attempt would never expire.
  #onDial(): void {
    this.#dials += 1;
    const phase = this.#attempt?.phase;
    if (phase === undefined || phase === 'name resolution') this.#enter('TCP connection', DIAL_TIMEOUT_MS);
  }

  async #onSocket(socket: Socket): Promise<void> {
    const { address, proxy } = this.#settings;
    // Before the TLS or HTTP/2 handshake the socket has no error listener, and aborting it emits an error.
    socket.on('error', () => undefined);
    if (proxy !== undefined) {
      await openTunnel(socket, proxy, address).catch((error: Error) => {
        throw new Error(`${PROXY_FAILED}: ${error.message}`, { cause: error });
      });
    }
    if (this.#attempt === undefined) return;
    this.#socket = socket;
    if (this.#attempt.phase !== 'handshake') this.#enter('handshake', QUEUE_TIMEOUT_MS);
  }

  #enter(phase: Phase, timeoutMs: number): void {
    const state = this.#state;
    if (state === connectivityState.READY || state === connectivityState.SHUTDOWN) return;
    this.#attempt?.timer.cancel();
    const timer = this.#settings.clock.setTimer(() => {
      this.#closeReason = `no answer within ${timeoutMs} ms (${phase})`;
      this.close();
    }, timeoutMs);
    this.#attempt = { phase, timer };
  }
}
