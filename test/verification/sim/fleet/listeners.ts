/** The members' client ports, each with a queue of handshakes, and a TCP balancer in front of them. */
import { addressOfMember } from '../world/client-network.ts';
import type { World } from '../world/world.ts';

export const BALANCER = 'balancer:1';

/** The client's end of a TCP connection. */
export interface Socket {
  established(member: string): void;
  reset(): void;
}

interface Listener {
  readonly sockets: Socket[];
  /** The time at which the last handshake in the queue completes. */
  freeAtMs: number;
}

export class Listeners {
  /** The time that a member spends on each handshake, even if the client has closed the connection meanwhile. */
  handshakeMs = 0;
  accepted = 0;
  readonly #world: World;
  readonly #hasBalancer: boolean;
  readonly #listeners = new Map<string, Listener>();

  constructor(world: World, hasBalancer: boolean) {
    this.#world = world;
    this.#hasBalancer = hasBalancer;
  }

  /** Queues a handshake. Returns false if the connection is refused. */
  accept(address: string, socket: Socket): boolean {
    const { time } = this.#world;
    const member = this.#memberAt(address);
    if (member === undefined) return false;
    const listener = this.#listeners.get(member) ?? { sockets: [], freeAtMs: 0 };
    this.#listeners.set(member, listener);
    this.accepted += 1;
    listener.sockets.push(socket);
    listener.freeAtMs = Math.max(listener.freeAtMs, time.nowMs) + this.handshakeMs;
    time.after(listener.freeAtMs - time.nowMs, () => socket.established(member));
    return true;
  }

  /** Resets all connections of a member, and empties its queue. */
  reset(member: string): void {
    for (const socket of this.#listeners.get(member)?.sockets ?? []) socket.reset();
    this.#listeners.delete(member);
  }

  #memberAt(address: string): string | undefined {
    const open = this.#world.running
      .filter(({ stage }) => stage === 'running')
      .map(({ host }) => addressOfMember(host.id));
    if (!this.#hasBalancer) return open.find((member) => member === address);
    // A client behind the balancer cannot reach the addresses that the members advertise.
    return address === BALANCER ? open[this.accepted % open.length] : undefined;
  }
}
