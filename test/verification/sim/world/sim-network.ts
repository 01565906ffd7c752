/** The simulator's network between the members: it traces messages, and loses, duplicates, delays or replays them. */
import { assertNever } from '../../../../common/assert.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { PeerMessage, StateCheck } from '../../../../server/node/ports.ts';
import { describeMessage } from '../../../server/raft/describe.ts';
import type { Message, NodeId } from '../../../../server/raft/types.ts';
import { encodeFrames, channelOf, messagesFrom } from '../../../../server/rpc/peer/peer-frames.ts';
import { chance, longTail, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import type { FaultCounts } from './fault-counts.ts';
import type { Incarnation } from './host.ts';
import type { FaultKind, Plan } from '../plan/plan-types.ts';
import type { Trace } from './trace.ts';
import { type Link, VirtualNetwork } from '../../../../testing/virtual/network.ts';
import type { VirtualTime } from '../../../../testing/virtual/time.ts';

export interface NetworkDeps {
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly counts: FaultCounts;
  incarnationOf(id: NodeId): Incarnation | undefined;
  /** Called after a member's process has handled a message. */
  received(incarnation: Incarnation, message: PeerMessage): void;
}

type TracedMessage = Exclude<PeerMessage, StateCheck>;

interface Envelope<M = TracedMessage> {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: M;
}

/** Probabilities and delays at fault strength 1. */
const WORST = { loss: 0.3, duplication: 0.1, delay: 0.3, delayMs: 5000, replay: 0.02 } as const;
/** The number of old messages kept for replay. */
const REMEMBERED = 256;

export class SimNetwork extends VirtualNetwork {
  readonly #deps: NetworkDeps;
  readonly #plan: Plan;
  readonly #random: Random;
  /** A separate random stream for state hash messages, so that they do not change the runs of existing seeds. */
  readonly #hashRandom: Random;
  /** Whether this run encodes and decodes every message. That is slow, so only a quarter of the runs do it. */
  readonly #isOnWire: boolean;
  readonly #old: Envelope[] = [];
  /** Messages are lost, duplicated, delayed and replayed only while this is true. */
  isFaulty = true;
  /** A follower whose lease requests do not reach the leader, although its Raft messages do. */
  losesRenewalsOf: NodeId | undefined;

  constructor(plan: Plan, deps: NetworkDeps) {
    const random = streamOf(plan.seed, 'network');
    super(deps.time, random);
    this.#plan = plan;
    this.#deps = deps;
    this.#random = random;
    this.#hashRandom = streamOf(plan.seed, 'state checks');
    this.#isOnWire = streamOf(plan.seed, 'wire').below(4) === 0;
  }

  send(from: NodeId, to: NodeId, message: PeerMessage): void {
    const link = this.link(from, to);
    if (message.kind === 'stateCheck') {
      this.#postStateCheck({ from, to, message }, link);
      return;
    }
    this.#traceMessage('->', from, to, message);
    if (link.cuts > 0 || (message.kind === 'leaseQuestions' && from === this.losesRenewalsOf)) return;
    const envelope = { from, to, message };
    this.#post(envelope, link);
    if (!this.isFaulty) return;
    if (this.#happens('messageDuplication', WORST.duplication)) this.#post(envelope, link);
    this.#remember(envelope);
  }

  #post(envelope: Envelope, link: Link): void {
    let ms = this.latencyMs(envelope.from, envelope.to);
    let isOrdered = this.#plan.faults.messageDelay === undefined;
    if (this.isFaulty) {
      if (this.#happens('messageLoss', WORST.loss)) return;
      if (this.#happens('messageDelay', WORST.delay)) {
        ms += longTail(this.#random, 0, WORST.delayMs);
        isOrdered = false;
      }
    }
    if (link.slowMs > 0) this.#deps.counts.add('slowLink');
    this.carry(link, isOrdered ? channelOf(envelope.message) : undefined, ms, () => this.#deliver(envelope));
  }

  /** Sends a state hash message with the same faults as other messages, but drawn from the separate random stream. */
  #postStateCheck({ from, to, message }: Envelope<StateCheck>, link: Link): void {
    const { time, trace } = this.#deps;
    const { messageLoss = 0, messageDelay = 0, messageDuplication = 0 } = this.isFaulty ? this.#plan.faults : {};
    trace.note(() => `m${from} -> m${to} ${describePeerMessage(message)}`);
    if (link.cuts > 0 || chance(this.#hashRandom, messageLoss * WORST.loss)) return;
    for (
      let copies = chance(this.#hashRandom, messageDuplication * WORST.duplication) ? 2 : 1;
      copies > 0;
      copies -= 1
    ) {
      const delayMs = chance(this.#hashRandom, messageDelay * WORST.delay)
        ? longTail(this.#hashRandom, 0, WORST.delayMs)
        : 0;
      const ms = this.latencyMs(from, to, this.#hashRandom) + delayMs;
      time.after(ms, () => {
        const incarnation = this.#deps.incarnationOf(to);
        if (incarnation?.receiver === undefined || this.isCut(from, to)) return;
        const { receiver, process } = incarnation;
        process.run(() => receiver.receive(from, this.#isOnWire ? overTheWire(message) : message));
      });
    }
  }

  #deliver({ from, to, message }: Envelope): void {
    const incarnation = this.#deps.incarnationOf(to);
    if (incarnation?.receiver === undefined || this.isCut(from, to)) return;
    const { receiver, process } = incarnation;
    this.#deps.trace.mix(this.#deps.time.now);
    this.#deps.trace.mix(traceCodeOf(message));
    process.run(() => {
      receiver.receive(from, this.#isOnWire ? overTheWire(message) : message);
      this.#deps.received(incarnation, message);
    });
  }

  #remember(envelope: Envelope): void {
    if (this.#plan.faults.messageReplay === undefined) return;
    if (this.#old.length < REMEMBERED) this.#old.push(envelope);
    else if (this.#random.below(4) === 0) this.#old[this.#random.below(REMEMBERED)] = envelope;
    if (!this.#happens('messageReplay', WORST.replay)) return;
    const old = pick(this.#random, this.#old);
    this.#deps.time.after(longTail(this.#random, 0, 1000), () => this.#deliver(old));
  }

  #happens(kind: FaultKind, worst: number): boolean {
    const strength = this.#plan.faults[kind];
    if (strength === undefined || !chance(this.#random, strength * worst)) return false;
    this.#deps.counts.add(kind);
    return true;
  }

  #traceMessage(arrow: string, from: NodeId, to: NodeId, message: TracedMessage): void {
    const { trace } = this.#deps;
    const text = (): string => `m${from} ${arrow} m${to} ${describePeerMessage(message)}`;
    if (message.kind !== 'raft') {
      trace.event(
        text,
        Number(from),
        Number(to),
        traceCodeOf(message),
        'term' in message ? message.term : 0,
        'boot' in message ? message.boot : 0,
      );
      return;
    }
    trace.event(text, Number(from), Number(to), traceCodeOf(message), message.message.term);
    mixRaft(trace, message.message);
  }
}

function overTheWire(message: PeerMessage): PeerMessage {
  const [arrived] = encodeFrames([message]).flatMap((frame) => messagesFrom(Buffer.concat(frame)));
  if (arrived === undefined) throw new Error(`a ${message.kind} message does not survive the wire`);
  return arrived;
}

function describePeerMessage(message: PeerMessage): string {
  switch (message.kind) {
    case 'raft':
      return describeMessage(message.message).replace(/^\S+ /, '');
    case 'forward':
      return `forward term=${message.term} of ${message.proposals.length}`;
    case 'forwardResult':
      return `forwardResult term=${message.term} accepted=${message.accepted.length} refused=${message.refused.length}`;
    case 'leaseQuestions':
      return `leaseQuestions of ${message.asks.length}`;
    case 'leaseAnswers':
      return `leaseAnswers answered=${message.answers.length} refused=${message.refused.length}`;
    case 'clockRequest':
      return 'clockRequest';
    case 'clockResponse':
      return `clockResponse wall=${message.wallMs} time=${message.timeMs}`;
    case 'clientReport':
      return `clientReport connected=${message.connectedMs}`;
    case 'heapReport':
      return `heapReport limit=${message.limitBytes} other=${message.otherBytes}`;
    case 'stateCheck':
      return `stateCheck ${message.purpose} index=${message.index} origin=${message.sum.origin} sum=${message.sum.sum}`;
    default:
      return assertNever(message);
  }
}

const CODES: Readonly<Record<Message['type'] | Exclude<TracedMessage['kind'], 'raft'>, number>> = {
  voteRequest: 1,
  voteResponse: 2,
  appendRequest: 3,
  appendResponse: 4,
  heartbeat: 5,
  heartbeatResponse: 6,
  installSnapshot: 7,
  timeoutNow: 8,
  readIndexRequest: 9,
  readIndexResponse: 10,
  forward: 11,
  forwardResult: 12,
  leaseQuestions: 13,
  leaseAnswers: 14,
  heapReport: 15,
  clockRequest: 16,
  clockResponse: 17,
  clientReport: 18,
};

function traceCodeOf(message: TracedMessage): number {
  return CODES[message.kind === 'raft' ? message.message.type : message.kind];
}

function mixRaft(trace: Trace, message: Message): void {
  switch (message.type) {
    case 'voteRequest':
      trace.mix(message.lastIndex * 4 + (message.pre ? 1 : 0) + (message.transfer ? 2 : 0));
      return;
    case 'voteResponse':
      trace.mix((message.pre ? 1 : 0) + (message.granted ? 2 : 0));
      return;
    case 'appendRequest':
      trace.mix(message.prevIndex);
      trace.mix(message.commit);
      for (const entry of message.entries) trace.mix(entry.term * 1024 + entry.data.length);
      return;
    case 'appendResponse':
      trace.mix(message.index * 2 + (message.accepted ? 1 : 0));
      return;
    case 'heartbeat':
      trace.mix(message.commit);
      trace.mix(message.readToken);
      return;
    case 'heartbeatResponse':
      trace.mix(message.readToken);
      return;
    case 'readIndexRequest':
    case 'readIndexResponse':
      trace.mix(message.token);
      return;
    case 'installSnapshot':
    case 'timeoutNow':
      return;
  }
}
