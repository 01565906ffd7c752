/**
 * The memoized transition graph of a single member. Members interact only through messages, so a cluster's execution is
 * one path per member through this graph. A transition is computed on demand with the real Raft core, by replaying on a
 * new member the inputs that first led to the state and then applying the new input.
 */
import { createHash } from 'node:crypto';
import { InvariantError, assert } from '../../../../common/assert.ts';
import { describeMessage } from '../../../server/raft/describe.ts';
import type { LogIndex, Message, NodeId, Role, Term } from '../../../../server/raft/types.ts';
import type { DiskImage } from '../../../server/raft/fake-disk.ts';
import { takeFingerprint } from './fingerprint.ts';
import { type Input, type LivingInput, describeInput } from './input.ts';
import { type Log, Logs } from './logs.ts';
import { type Build, Member } from './member.ts';

export interface MemberState {
  readonly number: number;
  readonly id: NodeId;
  readonly role: Role;
  readonly term: Term;
  readonly hasLiveLeader: boolean;
  readonly commitIndex: LogIndex;
  readonly voters: readonly NodeId[];
  readonly log: Log;
  readonly isSaving: boolean;
  /** The state that would survive a crash. */
  readonly durable: { readonly log: Log; readonly term: Term; readonly vote: NodeId };
  /** To rebuild this state, start from `image` and replay the chain of inputs that ends with `last`. */
  readonly image: DiskImage;
  readonly last: { readonly from: MemberState; readonly input: LivingInput } | undefined;
  /** The known transitions, keyed by input number. */
  readonly steps: Map<number, Step>;
}

export interface Step {
  readonly to: MemberState;
  /** The sent messages, as indexes into `MemberGraph.messages`. */
  readonly sent: readonly number[];
  /** The terms in which the member was leader during the step. */
  readonly led: readonly Term[];
  /** The violated invariant, if any. The other fields are then meaningless. */
  readonly failure: string | undefined;
}

export class MemberGraph {
  readonly logs = new Logs();
  readonly states: MemberState[] = [];
  readonly messages: Message[] = [];
  readonly inputs: Input[] = [];
  /** The number of transitions computed so far. */
  stepsComputed = 0;
  readonly #build: Build;
  readonly #byFingerprint = new Map<string, MemberState>();
  readonly #messageNumbers = new Map<string, number>();
  readonly #inputNumbers = new Map<string, number>();

  constructor(build: Build) {
    this.#build = build;
  }

  start(id: NodeId, image: DiskImage): MemberState {
    return this.#keep(new Member(this.#build, id, image), image, undefined);
  }

  step(state: MemberState, inputNumber: number): Step {
    const known = state.steps.get(inputNumber);
    if (known !== undefined) return known;
    const input = this.inputs[inputNumber];
    assert(input !== undefined, 'no such input', { inputNumber });
    this.stepsComputed += 1;
    const step = this.#compute(state, input);
    state.steps.set(inputNumber, step);
    return step;
  }

  inputNumber(input: Input): number {
    return numberOf(input, describeInput(input), this.inputs, this.#inputNumbers);
  }

  messageNumber(message: Message): number {
    return numberOf(message, describeMessage(message), this.messages, this.#messageNumbers);
  }

  state(number: number): MemberState {
    const state = this.states[number];
    assert(state !== undefined, 'no such state', { number });
    return state;
  }

  message(number: number): Message {
    const message = this.messages[number];
    assert(message !== undefined, 'no such message', { number });
    return message;
  }

  /** Applies `inputs` to a new member, bypassing the memoized transitions, and returns the resulting state. */
  play(id: NodeId, image: DiskImage, inputs: readonly LivingInput[]): MemberState {
    const member = this.#played(id, image, inputs);
    return this.#keep(member, image, undefined);
  }

  #compute(state: MemberState, input: Input): Step {
    const member = this.#played(state.id, state.image, inputsTo(state));
    try {
      if (input.kind === 'crash') {
        return { to: this.start(state.id, member.disk.durable), sent: [], led: [], failure: undefined };
      }
      member.take(input);
      const sent = member.sent.map((message) => this.messageNumber(message));
      const led = [...member.led];
      return { to: this.#keep(member, state.image, { from: state, input }), sent, led, failure: undefined };
    } catch (error) {
      if (!(error instanceof InvariantError)) throw error;
      return { to: state, sent: [], led: [], failure: error.message };
    }
  }

  #played(id: NodeId, image: DiskImage, inputs: readonly LivingInput[]): Member {
    const member = new Member(this.#build, id, image);
    for (const input of inputs) member.take(input);
    return member;
  }

  /** Interns the state of `member`, which must not be used afterward. */
  #keep(member: Member, image: DiskImage, last: MemberState['last']): MemberState {
    const { term, role, commitIndex, conf } = member.status;
    const { durable } = member.disk;
    const { hasLiveLeader, log } = member.core;
    assert(log.startIndex === 0, 'no log is trimmed here');
    const state: MemberState = {
      number: this.states.length,
      id: member.raft.id,
      role,
      term,
      hasLiveLeader,
      commitIndex,
      voters: conf.voters,
      log: this.logs.keep(log.slice(1, Infinity)),
      isSaving: member.saving.length > 0,
      durable: { log: this.logs.keep(durable.entries), term: durable.hardState.term, vote: durable.hardState.vote },
      image,
      last,
      steps: new Map(),
    };
    // Store a 128-bit hash instead of a kilobyte of text. Collisions are negligible for a few million states.
    const fingerprint = createHash('md5').update(takeFingerprint(member)).digest('base64');
    const known = this.#byFingerprint.get(fingerprint);
    if (known !== undefined) return known;
    this.states.push(state);
    this.#byFingerprint.set(fingerprint, state);
    return state;
  }
}

/** Returns the inputs that lead from the member's last start to `state`. */
export function inputsTo(state: MemberState): readonly LivingInput[] {
  const inputs: LivingInput[] = [];
  for (let { last } = state; last !== undefined; last = last.from.last) inputs.push(last.input);
  return inputs.reverse();
}

function numberOf<T>(thing: T, key: string, things: T[], numbers: Map<string, number>): number {
  const known = numbers.get(key);
  if (known !== undefined) return known;
  things.push(thing);
  numbers.set(key, things.length - 1);
  return things.length - 1;
}
