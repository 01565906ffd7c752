/** What a member says of its own health. Who asks often costs the cluster nothing: the member looks by itself. */
import type { Clock, Timer } from '../lib/clock.js';
import type { RaftNode } from '../node/raft-node.js';
import { isVoter } from '../raft/membership.js';
import { durationText } from './diagnosis/format.js';

export interface Check {
  readonly name: string;
  /** Undefined: all is well. */
  readonly problem: string | undefined;
}

export interface Health {
  /** Whether clients should come to this member. All of them must be well. Asks nobody. */
  checks(): readonly Check[];
  /**
   * Why a read of this moment cannot be answered, or which alarm is raised. `isSerializable`: from this member's own state, perhaps an old
   * one. `excluded`: names of alarms that do not count.
   */
  readProblem(isSerializable: boolean, excluded?: readonly string[]): Promise<string | undefined>;
}

/** In the words of etcd. */
export const alarmNames = { noSpace: 'NOSPACE', corrupt: 'CORRUPT' } as const;

/** Longer than an election with the default timeouts. */
const FRESH_MS = 5_000;
/** Reads of clients confirm more often than that; without them the member asks by itself. */
const ASK_AFTER_MS = 2_000;
const LOOK_MS = 500;
/** A disk that takes longer is why a member does not keep up. */
const DISK_SLOW_MS = 1_000;

type Node = Pick<
  RaftNode,
  'core' | 'freshness' | 'id' | 'isServing' | 'leader' | 'machine' | 'read' | 'requestTimeoutMs'
>;

export class MemberHealth implements Health {
  readonly #node: Node;
  readonly #clock: Clock;
  readonly #diskCallMs: () => number;
  #timer: Timer | undefined;
  #isStopping = false;
  #isAsking = false;
  #reading: Promise<string | undefined> | undefined;

  /** `diskCallMs`: for how long the disk has not answered; 0: it has nothing to do. */
  constructor(node: Node, clock: Clock, diskCallMs: () => number = () => 0) {
    this.#node = node;
    this.#clock = clock;
    this.#diskCallMs = diskCallMs;
  }

  start(): void {
    this.#look();
  }

  /** Not ready from now on. */
  stop(): void {
    this.#isStopping = true;
    this.#timer?.cancel();
  }

  checks(): readonly Check[] {
    const { core, id } = this.#node;
    return [
      { name: 'voter', problem: isVoter(core.conf, id) ? undefined : 'this member does not vote' },
      { name: 'state', problem: this.#lag() },
      { name: 'quorum', problem: this.#silence() },
      { name: 'shutdown', problem: this.#isStopping ? 'this member is stopping' : undefined },
    ];
  }

  readProblem(isSerializable: boolean, excluded: readonly string[] = []): Promise<string | undefined> {
    const { isServing, leader, machine } = this.#node;
    const alarm = machine.alarms.all().find(({ type }) => !excluded.includes(alarmNames[type]));
    if (alarm !== undefined) return Promise.resolve(`ALARM ${alarmNames[alarm.type]}`);
    if (isSerializable) return Promise.resolve(isServing ? undefined : 'RANGE ERROR:the state is being replaced');
    if (leader === 0n) return Promise.resolve('RAFT NO LEADER');
    // One at a time, however many ask: they must not take the places of clients.
    this.#reading ??= this.#read(this.#node.requestTimeoutMs).finally(() => (this.#reading = undefined));
    return this.#reading;
  }

  /** Only what the others have confirmed can be missing. */
  #lag(): string | undefined {
    const { freshness, isServing } = this.#node;
    const { freshAt, confirmedAt } = freshness;
    // The first confirmed read has all that was committed before it.
    if (freshAt === -Infinity || !isServing) return 'this member does not have all committed data yet';
    const now = this.#clock.now();
    if (now - freshAt <= FRESH_MS || now - confirmedAt > FRESH_MS) return undefined;
    const diskMs = this.#diskCallMs();
    const why = diskMs < DISK_SLOW_MS ? '' : `: its disk has not answered for ${durationText(diskMs)}`;
    return `this member lacks what was committed in the last ${durationText(now - freshAt)}${why}`;
  }

  #silence(): string | undefined {
    const { freshness, leader } = this.#node;
    const { confirmedAt } = freshness;
    const age = this.#clock.now() - confirmedAt;
    if (age <= FRESH_MS) return undefined;
    const since =
      confirmedAt === -Infinity ? 'no majority has answered yet' : `no majority for ${Math.round(age / 1000)} s`;
    return leader === 0n ? `${since}, and no leader is known` : since;
  }

  #look(): void {
    this.#timer = this.#clock.setTimer(() => this.#look(), LOOK_MS);
    const { freshness, leader } = this.#node;
    // Without a leader the question would only wait, and a stop with it.
    if (this.#isAsking || leader === 0n || this.#clock.now() - freshness.freshAt < ASK_AFTER_MS) return;
    this.#isAsking = true;
    void this.#read(ASK_AFTER_MS).then(() => (this.#isAsking = false));
  }

  #read(timeoutMs: number): Promise<string | undefined> {
    return new Promise((resolve) => {
      const failed = (error: unknown): void =>
        resolve(`RANGE ERROR:${error instanceof Error ? error.message : String(error)}`);
      try {
        const deadline = this.#clock.now() + timeoutMs;
        this.#node.read({ deadline, ready: () => resolve(undefined), failed });
      } catch (error) {
        failed(error);
      }
    });
  }
}
