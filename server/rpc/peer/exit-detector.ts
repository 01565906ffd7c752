/**
 * Detects that a peer's process has exited: the connections in both directions have closed, and a new connection is
 * refused. A proxy that fails in one direction, or that only resets connections, does not meet these conditions.
 */
import { connect } from 'node:net';
import type { Clock } from '../../lib/clock.ts';
import { parseEndpointUrl } from '../../lib/endpoint-url.ts';
import type { PeerRoute } from './address-hints.ts';
import type { PeerChannel } from './peer-frames.ts';

/** If a probe is neither refused nor closed within this time, no exit is reported. */
const PROBE_MS = 1_000;
const REFUSAL_CODES: ReadonlySet<string | undefined> = new Set(['ECONNREFUSED', 'ECONNRESET']);

export interface ExitDetectorDeps {
  readonly clock: Clock;
  /** Returns the route of the outgoing stream to the peer if that stream is closed, and otherwise undefined. */
  readonly closedRoute: () => PeerRoute | undefined;
  readonly exited: () => void;
}

export class ExitDetector {
  readonly #deps: ExitDetectorDeps;
  /** The newest incoming stream of each channel. Older streams may be half-open after a partition, and do not count. */
  readonly #incoming = new Map<PeerChannel, object>();
  /** Whether the peer has used a new stream since the last probe. Each outage gets one probe. */
  #isArmed = false;
  #cancelProbe: (() => void) | undefined;

  constructor(deps: ExitDetectorDeps) {
    this.#deps = deps;
  }

  /** Records that `stream` has delivered its first message after the handshake. */
  incomingUsed(channel: PeerChannel, stream: object): void {
    this.stop();
    this.#incoming.set(channel, stream);
    this.#isArmed = true;
  }

  incomingClosed(stream: object): void {
    for (const [channel, known] of this.#incoming) if (known === stream) this.#incoming.delete(channel);
    this.check();
  }

  /** Probes the peer's port if no stream is left. */
  check(): void {
    const { clock, closedRoute, exited } = this.#deps;
    const route = closedRoute();
    if (!this.#isArmed || this.#incoming.size > 0 || route === undefined) return;
    this.#isArmed = false;
    this.#cancelProbe = probe(route, clock, () => {
      if (closedRoute() !== undefined) exited();
    });
  }

  /** Cancels the probe in progress. */
  stop(): void {
    this.#cancelProbe?.();
  }
}

/**
 * Opens a TCP connection and sends nothing. A connection that the other end closes counts as refused: a sidecar proxy
 * accepts before it connects to the member, and so does the kernel for a dying process. Returns a function that
 * cancels the probe.
 */
function probe({ url, ip }: PeerRoute, clock: Clock, refused: () => void): () => void {
  const { host, port } = parseEndpointUrl(url);
  const socket = connect({ host: ip ?? host, port }).resume();
  const timer = clock.setTimer(() => end(false), PROBE_MS);
  let isOver = false;
  const end = (isRefused: boolean): void => {
    if (isOver) return;
    isOver = true;
    timer.cancel();
    socket.destroy();
    if (isRefused) refused();
  };
  socket.on('error', ({ code }: NodeJS.ErrnoException) => end(REFUSAL_CODES.has(code)));
  socket.on('end', () => end(true));
  return () => end(false);
}
