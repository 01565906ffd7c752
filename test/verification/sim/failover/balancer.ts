/**
 * The route from one SDK process to the members. A balancer has one address and no health checks, so a bad member stays
 * in rotation. Its bad luck is bounded, because no client could meet a deadline otherwise.
 */
import type { Connection, Transport } from '../../../../client/transport/transport.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { pick } from '../../../../testing/virtual/draws.ts';
import type { SdkProcess } from '../world/workload-deps.ts';

/** A TCP balancer chooses a member for each connection, and an HTTP/2 balancer for each stream. */
export const ROUTES = ['endpoint list', 'TCP balancer', 'HTTP/2 balancer'] as const;
export type Route = (typeof ROUTES)[number];

const ADDRESS = 'balancer:1';
const REFUSING_ADDRESS = 'nowhere:1';
/** How often each kind of traffic may reach the bad member during one failure, and any member in a row. */
const REPEATS_MAX = 2;

export class Balancer implements Transport {
  readonly isSingleCluster = true;
  /** The number of streams that the client has opened. Every new connection carries at least one. */
  dials = 0;
  openStreams = 0;
  readonly #route: Route;
  readonly #process: SdkProcess;
  readonly #random: Random;
  /** The members chosen since the last failure began, by kind of traffic. */
  readonly #chosen = new Map<string, readonly string[]>();
  #bad: string | undefined;
  /** Whether the bad member is chosen as often as the bound allows. */
  #isUnlucky = false;

  constructor(route: Route, process: SdkProcess, random: Random) {
    this.#route = route;
    this.#process = process;
    this.#random = random;
  }

  get endpoints(): readonly string[] {
    return this.#route === 'endpoint list' ? this.#process.addresses : [ADDRESS];
  }

  setBadMember(address: string | undefined): void {
    this.#bad = address;
    this.#isUnlucky = this.#random.below(2) === 0;
    this.#chosen.clear();
  }

  connect(address: string): Connection {
    const backends: Connection[] = [];
    return {
      unary: () => {
        throw new Error('the simulated balancer does not support unary calls');
      },
      stream: (method, metadata, handler) => {
        this.dials += 1;
        this.openStreams += 1;
        const reused = this.#route === 'HTTP/2 balancer' ? undefined : backends[0];
        const backend = reused ?? this.#process.transport.connect(this.#choose(address, method));
        if (reused === undefined) backends.push(backend);
        return backend.stream(method, metadata, {
          onMessage: (bytes) => this.#deliver(() => handler.onMessage(bytes)),
          onEnd: (status) => {
            this.openStreams -= 1;
            this.#deliver(() => handler.onEnd(status));
          },
        });
      },
      close: () => {
        for (const backend of backends) backend.close();
      },
    };
  }

  /** After a pause, Node.js runs the overdue timers before it reads its sockets. A short delay gives the same order. */
  #deliver(callback: () => void): void {
    this.#process.clock.setTimer(callback, 1);
  }

  #choose(address: string, method: string): string {
    if (this.#route === 'endpoint list') return address;
    // A client behind a balancer cannot reach the addresses that the members advertise.
    if (address !== ADDRESS) return REFUSING_ADDRESS;
    // All streams except keepalives share their connections, and so their luck.
    const traffic = this.#route === 'HTTP/2 balancer' || method.endsWith('/LeaseKeepAlive') ? method : 'shared';
    const chosen = this.#chosen.get(traffic) ?? [];
    const isAllowed = (member: string): boolean =>
      (member === this.#bad ? chosen : chosen.slice(-REPEATS_MAX)).filter((one) => one === member).length < REPEATS_MAX;
    const allowed = this.#process.addresses.filter(isAllowed);
    const member = allowed.find((one) => this.#isUnlucky && one === this.#bad) ?? pick(this.#random, allowed);
    this.#chosen.set(traffic, [...chosen, member]);
    return member;
  }
}
