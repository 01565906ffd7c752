/**
 * A cluster that has just started has no leader to wait for, so its members need not wait for a whole election timeout. A member asks for
 * votes soon after a majority is connected, unless somebody says that it leads. A pre-vote comes first, so that a leader which is there loses
 * nothing by it.
 */
import type { Clock, Timer } from '../lib/clock.js';
import type { Random } from '../lib/random.js';
import type { PeerTransport } from '../node/ports.js';
import type { RaftNode } from '../node/raft-node.js';

export interface FirstElectionParts {
  readonly node: Pick<RaftNode, 'campaign' | 'core' | 'id' | 'leader'>;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly heartbeatMs: number;
  readonly electionMs: number;
}

const LOOKS_A_HEARTBEAT = 4;
/** Members draw how often they look before they ask, up to three heartbeats long: so few ask at the same time. */
const LOOKS_RANGE = 12;

export class FirstElection {
  readonly #parts: FirstElectionParts;
  #timer: Timer | undefined;
  #endMs = 0;
  #looksLeft = 0;

  constructor(parts: FirstElectionParts) {
    this.#parts = parts;
  }

  start(): void {
    const { clock, electionMs } = this.#parts;
    // From then on the election timeouts see to it.
    this.#endMs = clock.now() + electionMs;
    this.#wait();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #wait(): void {
    const { random } = this.#parts;
    this.#looksLeft = 1 + random.below(LOOKS_RANGE);
    this.#arm();
  }

  #arm(): void {
    const { clock, heartbeatMs } = this.#parts;
    this.#timer = clock.setTimer(() => this.#look(), heartbeatMs / LOOKS_A_HEARTBEAT);
  }

  #look(): void {
    const { node, clock } = this.#parts;
    if (node.leader !== 0n || clock.now() >= this.#endMs) return;
    if (!this.#isMajorityThere()) return this.#wait();
    this.#looksLeft -= 1;
    if (this.#looksLeft > 0) return this.#arm();
    node.campaign();
    this.#wait();
  }

  #isMajorityThere(): boolean {
    const { node, transport } = this.#parts;
    const { voters } = node.core.conf;
    const there = voters.filter((id) => id === node.id || transport.levelOf(id) !== undefined).length;
    return there > voters.length / 2;
  }
}
