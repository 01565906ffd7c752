import { ClientFrame } from '../../proto/gen/quorate/v1/session.ts';
import type { Client } from '../../client/index.ts';
import type { Transport } from '../../client/transport/transport.ts';
import type { TestCluster } from '../../testing/index.ts';
import { connectCustom, type CustomClientOptions, internalsOf } from './fixture-internals.ts';

/** One queue in front of a test cluster, which passes the session requests of all its clients at a limited rate. */
export class Bottleneck {
  perSecond: number;
  /** Added to every request after the queue, like a slow link or disk. */
  latencyMs = 0;
  /** The kinds of all requests that have entered the queue. */
  readonly requests: string[] = [];
  readonly #cluster: TestCluster;
  readonly #breaks: (() => void)[] = [];
  #freeAt = 0;

  constructor(cluster: TestCluster, perSecond: number) {
    this.#cluster = cluster;
    this.perSecond = perSecond;
  }

  connect(name: string, options: CustomClientOptions = {}): Promise<Client> {
    return connectCustom(this.#cluster, name, { ...options, wrapTransport: (transport) => this.#wrap(transport) });
  }

  /** Ends the session streams that are open now, as a lost connection does. */
  breakStreams(): void {
    for (const end of this.#breaks.splice(0)) end();
  }

  #wrap(transport: Transport): Transport {
    const { time } = internalsOf(this.#cluster).scheduler;
    return {
      isSingleCluster: true,
      connect: (address) => {
        const inner = transport.connect(address);
        return {
          unary: (...args) => inner.unary(...args),
          close: () => inner.close(),
          stream: (method, metadata, handler) => {
            const stream = inner.stream(method, metadata, handler);
            if (!method.endsWith('/Exchange')) return stream;
            this.#breaks.push(() => {
              stream.cancel();
              handler.onEnd({ name: 'UNAVAILABLE', text: 'the connection was lost', wasSent: true });
            });
            let arrivesAt = 0;
            return {
              pause: () => stream.pause(),
              resume: () => stream.resume(),
              cancel: () => stream.cancel(),
              send: (bytes, done) => {
                arrivesAt = Math.max(arrivesAt + 0.01, this.#enqueue(bytes) + this.latencyMs);
                time.after(arrivesAt - time.nowMs, () => stream.send(bytes));
                if (done !== undefined) time.after(1, done);
              },
            };
          },
        };
      },
    };
  }

  /** Returns when the frame leaves the queue. */
  #enqueue(bytes: Uint8Array): number {
    const { frame } = ClientFrame.decode(bytes);
    const requests = frame?.$case === 'requests' ? frame.value.requests : [];
    for (const { request } of requests) this.requests.push(String(request?.$case));
    this.#freeAt = Math.max(this.#freeAt, this.#cluster.now) + (requests.length * 1_000) / this.perSecond;
    return this.#freeAt;
  }
}
