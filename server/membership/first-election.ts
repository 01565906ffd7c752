/**
 * Speeds up the first election. A cluster that has just started has no leader, so a member campaigns soon after a
 * quorum is connected instead of waiting for the election timeout. Pre-vote keeps this from disrupting an existing
 * leader.
 */
import type { Clock, Timer } from '../lib/clock.ts';
import type { Random } from '../lib/random.ts';
import { isConnected, type PeerTransport } from '../node/ports.ts';
import type { RaftNode } from '../node/raft-node.ts';

export interface FirstElectionDeps {
  readonly node: Pick<RaftNode, 'campaign' | 'core' | 'id' | 'leader'>;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly heartbeatMs: number;
  readonly electionMs: number;
}

const POLLS_PER_HEARTBEAT = 4;
/** To avoid split votes, a member campaigns after a random number of polls, at most this many (three heartbeats). */
const POLLS_RANGE = 12;

export class FirstElection {
  readonly #deps: FirstElectionDeps;
  #timer: Timer | undefined;
  #endMs = 0;
  #pollsLeft = 0;

  constructor(deps: FirstElectionDeps) {
    this.#deps = deps;
  }

  start(): void {
    const { clock, electionMs } = this.#deps;
    // Campaign early only during the first election timeout. After that, Raft's normal election timer takes over.
    this.#endMs = clock.now() + electionMs;
    this.#wait();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #wait(): void {
    this.#pollsLeft = 1 + this.#deps.random.below(POLLS_RANGE);
    this.#arm();
  }

  #arm(): void {
    const { clock, heartbeatMs } = this.#deps;
    this.#timer = clock.setTimer(() => this.#poll(), heartbeatMs / POLLS_PER_HEARTBEAT);
  }

  #poll(): void {
    const { node, clock } = this.#deps;
    if (node.leader !== 0n || clock.now() >= this.#endMs) return;
    if (!this.#isQuorumConnected()) return this.#wait();
    this.#pollsLeft -= 1;
    if (this.#pollsLeft > 0) return this.#arm();
    node.campaign();
    this.#wait();
  }

  #isQuorumConnected(): boolean {
    const { node, transport } = this.#deps;
    const { voters } = node.core.conf;
    const there = voters.filter((id) => id === node.id || isConnected(transport, id)).length;
    return there > voters.length / 2;
  }
}
