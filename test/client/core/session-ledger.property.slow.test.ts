/**
 * Property test of the ledger against a model of session.proto, with broken streams, rejections, and delayed or
 * reordered writes. No write may be applied twice, and every reported outcome must be correct.
 */
import { describe, expect, it } from 'vitest';
import type { Outcome } from '../../../client/core/outcome.ts';
import { LedgerEntry, type Refusal, SessionLedger } from '../../../client/core/session-ledger.ts';
import { type Random, seededRandom } from '../../../server/lib/random.ts';
import { runs } from '../../harness/seed.ts';

type Kind = 'plain' | 'refusedByStore' | 'refusedByValidation' | 'read';

class Entry extends LedgerEntry {
  readonly frameBytesMax = 10;
  reported: Outcome | 'answered' | undefined;
  applied = 0;
  readonly name: number;
  readonly kind: Kind;

  constructor(name: number, kind: Kind) {
    super();
    this.name = name;
    this.kind = kind;
  }

  get isWrite(): boolean {
    return this.kind !== 'read';
  }
}

interface Message {
  readonly entry: Entry;
  readonly number: number;
  readonly sequence: number;
  readonly isVoid: boolean;
  readonly settled: number;
  readonly stream: number;
}

type Reply = 'applied' | 'void' | Refusal;

const refusal = (code: string, outcome: Outcome, retryable: boolean): Refusal => ({
  code,
  message: '',
  detail: '',
  outcome,
  retryable,
  revision: 0,
});
const byStore = refusal('LEASE_NOT_FOUND', 'notApplied', false);
const validationError = refusal('EMPTY_KEY', 'notApplied', false);

/** A model of how the state machine applies a session's writes. */
class Session {
  #settled = 0;
  readonly #replies = new Map<number, Reply>();

  apply({ entry, sequence, isVoid, settled }: Message): Reply {
    this.#settled = Math.max(this.#settled, settled);
    if (sequence <= this.#settled) return refusal('SEQUENCE_SETTLED', 'notApplied', false);
    const kept = this.#replies.get(sequence);
    if (kept !== undefined) return kept;
    const isNext = sequence - 1 <= this.#settled || this.#replies.has(sequence - 1);
    if (!isNext) return refusal('SEQUENCE_GAP', 'notApplied', true);
    if (!isVoid && entry.kind === 'plain') entry.applied += 1;
    const reply: Reply = isVoid ? 'void' : entry.kind === 'refusedByStore' ? byStore : 'applied';
    this.#replies.set(sequence, reply);
    return reply;
  }
}

class World {
  readonly #random: Random;
  readonly #ledger: SessionLedger<Entry>;
  readonly entries: Entry[] = [];
  #session = new Session();
  #messages: Message[] = [];
  #replies: { readonly message: Message; readonly reply: Reply }[] = [];
  #stream = 0;
  #now = 0;
  #withFaults = true;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    this.#ledger = new SessionLedger(this.#random);
    this.#ledger.begin({ windowReplies: 6, requestsInFlight: 9 });
  }

  run(steps: number): void {
    const actions = [
      () => this.#submit(),
      () => this.#submit(),
      () => this.#send(),
      () => this.#send(),
      () => this.#arrive(),
      () => this.#arrive(),
      () => this.#arrive(),
      () => this.#reply(),
      () => this.#reply(),
      () => this.#reply(),
      () => this.#giveUp(),
      () => this.#lose(),
      () => this.#expire(),
    ];
    const rare = new Set([actions.length - 1, actions.length - 2]);
    for (let step = 0; step < steps; step += 1) {
      const chosen = this.#random.below(actions.length);
      this.#now += this.#random.below(20);
      if (!rare.has(chosen) || this.#random.below(10) === 0) actions[chosen]?.();
    }
    this.#withFaults = false;
    this.#lose();
    for (let step = 0; step < 20_000 && !this.#isDone(); step += 1) {
      this.#now += 100;
      this.#send();
      this.#arrive();
      this.#reply();
    }
    // Messages that are still in transit arrive too late, and must have no effect.
    while (this.#messages.length > 0) this.#arrive();
  }

  get unsettled(): number {
    return this.#ledger.waitingCount + this.#ledger.inFlightCount;
  }

  #isDone(): boolean {
    return this.unsettled === 0 && this.entries.every(({ reported }) => reported !== undefined);
  }

  #submit(): void {
    const kinds: readonly Kind[] = ['plain', 'plain', 'plain', 'refusedByStore', 'refusedByValidation', 'read'];
    const entry = new Entry(this.entries.length, kinds[this.#random.below(kinds.length)] ?? 'plain');
    this.entries.push(entry);
    this.#ledger.submit(entry);
  }

  #send(): void {
    const stream = this.#stream;
    this.#ledger.takeCancels();
    for (const entry of this.#ledger.take(this.#now, 10 * (1 + this.#random.below(5)))) {
      const { number, sequence, isVoid } = entry;
      this.#messages.push({ entry, number, sequence, isVoid, settled: this.#ledger.settled, stream });
    }
  }

  /** Delivers one message, usually the oldest. The member may reject it, or apply it with or without a reply. */
  #arrive(): void {
    const place = this.#withFaults && this.#random.below(4) === 0 ? this.#random.below(this.#messages.length || 1) : 0;
    const [message] = this.#messages.splice(place, 1);
    if (message === undefined) return;
    const reply = (what: Reply): void => {
      this.#replies.push({ message, reply: what });
    };
    if (message.entry.kind === 'read') return reply('applied');
    if (message.entry.kind === 'refusedByValidation' && !message.isVoid) return reply(validationError);
    if (!this.#withFaults) return reply(this.#session.apply(message));
    switch (this.#random.below(8)) {
      case 0:
        return reply(refusal('NO_LEADER', 'notApplied', true));
      case 1:
        // The write was proposed, and is applied later or never.
        if (this.#random.below(2) === 0) this.#messages.push({ ...message, number: -1, stream: -1 });
        return reply(refusal('OUTCOME_UNKNOWN', 'unknown', true));
      case 2:
        // The member is killed while it handles the request.
        if (this.#random.below(2) === 0) this.#session.apply(message);
        return this.#lose();
      default:
        return reply(this.#session.apply(message));
    }
  }

  #reply(): void {
    const [one] = this.#replies.splice(this.#withFaults ? this.#random.below(this.#replies.length || 1) : 0, 1);
    if (one === undefined || one.message.stream !== this.#stream) return;
    const { message, reply } = one;
    if (typeof reply === 'string') {
      const entry = this.#ledger.answered(message.number);
      if (entry === undefined || (entry.isVoid && entry.refusal === undefined)) return;
      if (reply === 'void') this.#report(entry, 'notApplied');
      else this.#report(entry, 'answered');
      return;
    }
    const { verdict, entry } = this.#ledger.refused(message.number, reply, this.#now);
    if (verdict === 'rejected' && entry !== undefined) this.#report(entry, entry.outcome);
  }

  #report(entry: Entry, what: Outcome | 'answered'): void {
    expect(entry.reported, `entry ${entry.name} is reported once`).toBeUndefined();
    entry.reported = what;
  }

  #giveUp(): void {
    const waiting = this.entries.filter(({ reported }) => reported === undefined);
    const entry = waiting[this.#random.below(waiting.length || 1)];
    if (entry !== undefined) this.#report(entry, this.#ledger.giveUp(entry));
  }

  #lose(): void {
    this.#stream += 1;
    this.#ledger.streamLost();
    this.#ledger.resume({ requestsInFlight: 9 });
  }

  #expire(): void {
    this.#stream += 1;
    for (const entry of this.#ledger.expired()) this.#report(entry, 'unknown');
    // Messages of the expired session can no longer be applied.
    this.#messages = [];
    this.#session = new Session();
    this.#ledger.begin({ windowReplies: 6, requestsInFlight: 9 });
  }
}

describe("SessionLedger (the SDK's record of pending requests) under random faults", () => {
  const seeds = Array.from({ length: runs({ always: 100, nightly: 300 }) }, (_, seed) => seed + 1);
  it('applies no write twice, and reports one correct outcome to each caller', () => {
    const reported = new Map<string, number>();
    for (const seed of seeds) {
      const world = new World(seed);
      world.run(400);
      expect(world.unsettled, `seed ${seed}: everything comes to an end`).toBe(0);
      for (const { name, kind, reported: what, applied } of world.entries) {
        const label = `seed ${seed}, entry ${name}: reported ${what}, applied ${applied} times`;
        reported.set(`${kind} ${what}`, (reported.get(`${kind} ${what}`) ?? 0) + 1);
        expect(applied, label).toBeLessThanOrEqual(1);
        if (what === 'answered' && kind === 'plain') expect(applied, label).toBe(1);
        if (what === 'notApplied') expect(applied, label).toBe(0);
        if (kind === 'refusedByStore' || kind === 'refusedByValidation') expect(what, label).not.toBe('answered');
        expect(what, label).toBeDefined();
      }
    }
    // The run is only meaningful if all these cases occurred.
    for (const kind of ['plain answered', 'plain notApplied', 'plain unknown', 'refusedByStore notApplied']) {
      expect(reported.get(kind) ?? 0, kind).toBeGreaterThan(20);
    }
  });
});
