/**
 * A DNS server for A records. Like a real resolver, it caches answers for a few seconds, including NXDOMAIN, so a
 * client that queries too early must wait for the cache entry to expire.
 */
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { answerTo, questionIn } from '../../../harness/dns-message.ts';

/** Returns the IPv4 addresses of a name, or undefined for NXDOMAIN. */
export type LookUp = (name: string) => readonly string[] | undefined;

/** How long answers are cached. CoreDNS's default TTL for pod names is 5 s. */
export const CACHE_MS = 2_000;

const TYPE_A = 1;

export class NameServer {
  readonly #socket: Socket;
  readonly #lookUp: LookUp;
  readonly #cacheMs: number;
  readonly #cache = new Map<string, { readonly addresses: readonly string[] | undefined; readonly untilMs: number }>();

  private constructor(socket: Socket, lookUp: LookUp, cacheMs: number) {
    this.#socket = socket;
    this.#lookUp = lookUp;
    this.#cacheMs = cacheMs;
    socket.on('message', (question, { address, port }) => socket.send(this.#answer(question), port, address));
  }

  static async start(
    at: { readonly address: string; readonly port: number },
    lookUp: LookUp,
    cacheMs = CACHE_MS,
  ): Promise<NameServer> {
    const socket = createSocket('udp4');
    socket.bind(at.port, at.address);
    await once(socket, 'listening');
    return new NameServer(socket, lookUp, cacheMs);
  }

  get port(): number {
    return this.#socket.address().port;
  }

  stop(): void {
    this.#socket.close();
  }

  #answer(message: Buffer): Buffer {
    const { name, type } = questionIn(message);
    const addresses = this.#addressesOf(name.toLowerCase());
    return answerTo(message, type === TYPE_A ? addresses?.map(dataOf) : addresses && []);
  }

  #addressesOf(name: string): readonly string[] | undefined {
    const nowMs = performance.now();
    const known = this.#cache.get(name);
    if (known !== undefined && known.untilMs > nowMs) return known.addresses;
    const addresses = this.#lookUp(name);
    this.#cache.set(name, { addresses, untilMs: nowMs + this.#cacheMs });
    return addresses;
  }
}

function dataOf(address: string): Buffer {
  return Buffer.from(address.split('.').map(Number));
}
