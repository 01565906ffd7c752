/**
 * Random connection faults for `FaultProxy`, at every point where a request or a response can be lost. The seed decides
 * which faults occur. The traffic at that moment decides which connection each fault hits.
 */
import type { Random } from '../../server/lib/random.ts';

export const faultKinds = [
  /** The request is dropped and the connection is cut. */
  'beforeRequest',
  /** The request reaches the member, and the connection is cut before any response. */
  'afterRequest',
  /** The response is dropped and the connection is cut. */
  'beforeReply',
  /** The response reaches the client, and then the connection is cut. */
  'afterReply',
  /** Requests pass but responses are dropped. The connection is cut after a random delay. */
  'halfOpen',
  /** The connection stalls for a random time and then resumes without loss. */
  'pause',
] as const;

export type FaultKind = (typeof faultKinds)[number];

export type Direction = 'toMember' | 'toClient';

/** The faults of one round. `halfOpen` and `pause` are rare, because they block a connection for long. */
const roundOfFaults: readonly FaultKind[] = faultKinds.flatMap((kind) =>
  Array.from({ length: kind === 'halfOpen' || kind === 'pause' ? 1 : 5 }, () => kind),
);

/** The direction of the traffic that triggers each fault. */
const directions: Readonly<Record<FaultKind, Direction>> = {
  beforeRequest: 'toMember',
  afterRequest: 'toMember',
  beforeReply: 'toClient',
  afterReply: 'toClient',
  halfOpen: 'toMember',
  pause: 'toMember',
};

/** Pending faults, shared by all proxies of a cluster. Each hits the next connection with traffic in its direction. */
export class ArmedFaults {
  /** The number of injected faults of each kind. */
  readonly injected: Record<FaultKind, number> = {
    beforeRequest: 0,
    afterRequest: 0,
    beforeReply: 0,
    afterReply: 0,
    halfOpen: 0,
    pause: 0,
  };
  readonly random: Random;
  #armed: FaultKind[] = [];
  readonly #undrawn: FaultKind[] = [];

  constructor(random: Random) {
    this.random = random;
  }

  /** Adds one random fault. It draws without replacement, so that even a short run has every kind of fault. */
  arm(): void {
    if (this.#undrawn.length === 0) this.#undrawn.push(...roundOfFaults);
    this.#armed.push(...this.#undrawn.splice(this.random.below(this.#undrawn.length), 1));
  }

  disarm(): void {
    this.#armed = [];
  }

  /** Removes and returns the oldest pending fault that traffic in `direction` triggers. */
  take(direction: Direction): FaultKind | undefined {
    const index = this.#armed.findIndex((kind) => directions[kind] === direction);
    if (index === -1) return undefined;
    const [kind] = this.#armed.splice(index, 1);
    if (kind !== undefined) this.injected[kind] += 1;
    return kind;
  }
}
