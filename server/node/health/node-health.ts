/** Connects the node's loop to its serving state and to the detection of slow members, and derives its readiness. */
import type { Clock } from '../../lib/clock.ts';
import type { Message, NodeId } from '../../raft/types.ts';
import { Serving } from './serving.ts';
import { SlowMembers, type SlowMembersDeps } from './slow-members.ts';

export interface NodeHealthDeps extends Omit<SlowMembersDeps, 'serving'> {
  readonly clock: Pick<Clock, 'now'>;
}

export class NodeHealth {
  readonly serving: Serving;
  readonly slowMembers: SlowMembers;
  readonly #deps: NodeHealthDeps;
  readonly #hasState: () => boolean;
  readonly #listeners: ((isReady: boolean) => void)[] = [];
  #wasReady = false;
  #isStopped = false;
  #leaderExitedAt = -Infinity;

  /** `hasState` returns false while the node installs a snapshot, and after it has stopped. */
  constructor(deps: NodeHealthDeps, hasState: () => boolean) {
    this.#deps = deps;
    this.#hasState = hasState;
    this.serving = new Serving(deps.raft, deps.options);
    this.slowMembers = new SlowMembers({ ...deps, serving: this.serving });
  }

  get isReady(): boolean {
    return this.serving.hasServedRecently && this.#hasState();
  }

  /** Whether a leader is known, or its process exited within the last election timeout. */
  get expectsLeader(): boolean {
    const { raft, clock, options } = this.#deps;
    return this.#hasState() && (raft.leader !== 0n || clock.now() - this.#leaderExitedAt < options.electionMs);
  }

  onReadyChange(listener: (isReady: boolean) => void): void {
    this.#listeners.push(listener);
  }

  /** Observes an outgoing message, and adds the fields with which members detect a slow or cut-off member. */
  outgoing(message: Message): Message {
    const { serving, slowMembers } = this;
    const { type, to } = message;
    if (type === 'readIndexRequest') serving.readSent();
    if (type === 'heartbeatResponse' && this.#hasState()) return { ...message, delays: slowMembers.ownDelays };
    if (type === 'timeoutNow' && slowMembers.isTransferring) return { ...message, isSlow: true };
    if (type !== 'heartbeat') return message;
    const applied = this.#deps.raft.appliedIndex;
    return { ...message, view: { applied, isCutOff: serving.isCutOff(to), isSlow: slowMembers.isSlow(to) } };
  }

  /** Observes a message that the Raft core has just processed. */
  received(message: Message): void {
    this.serving.received(message);
    this.slowMembers.received(message);
  }

  exited(peer: NodeId): void {
    if (peer === this.#deps.raft.leader) this.#leaderExitedAt = this.#deps.clock.now();
  }

  tick(ticks: number, now: number, lateMs: number): void {
    this.serving.tick(ticks, this.#hasState());
    this.slowMembers.tick(now, lateMs);
    this.#notifyReady();
  }

  /** Called after each iteration of the node's loop. */
  update(): void {
    if (this.#isStopped) return;
    this.serving.update(this.#hasState());
    this.#notifyReady();
  }

  stop(): void {
    this.#isStopped = true;
    this.serving.stop();
    this.#notifyReady();
  }

  #notifyReady(): void {
    const { isReady } = this;
    if (isReady === this.#wasReady) return;
    this.#wasReady = isReady;
    for (const listener of this.#listeners) listener(isReady);
  }
}
