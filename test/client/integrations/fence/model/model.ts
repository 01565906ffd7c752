/**
 * A model of the fence in PostgreSQL. It judges the outcomes that it is given, and does not predict which of several
 * waiting sessions proceeds first, so its verdict does not depend on timing.
 */
import assert from 'node:assert/strict';

export const OK = 'ok';
const STALE = 'QF001';
const UNCLAIMED = 'QF002';
const SERIALIZATION_FAILURE = '40001';
const DEADLOCK = '40P01';

/** A statement that locks a fence. `fenced` is the statement of the function with that name. */
export type Claim =
  | { readonly kind: 'plain' | 'shared' | 'fenced'; readonly fence: string; readonly token: number }
  | { readonly kind: 'maintain'; readonly fence: string }
  | { readonly kind: 'maintain all' };

/** A row of a guarded table. Only one session writes it, so that writes never wait. */
export interface Row {
  readonly table: string;
  readonly id: number;
  readonly fence: string | null;
}

/** An insert has no `before`, and a delete has no `after`. */
export interface Write {
  readonly kind: 'write';
  readonly before?: Row;
  readonly after?: Row;
}

export type Step =
  | Claim
  | Write
  | { readonly kind: 'begin'; readonly isolation: string }
  | { readonly kind: 'savepoint' | 'release' | 'rollback to' | 'commit' | 'rollback' };

interface Hold {
  readonly claim: Claim;
  /** Whether the claim is certain to admit other shared claims. A shared claim that raises the mark does not. */
  readonly isShared: boolean;
}

interface State {
  readonly holds: readonly Hold[];
  readonly rows: readonly Row[];
}

interface Request {
  readonly step: Step;
  /** The length of the commit log when the step was sent. */
  readonly sentAt: number;
  /** Whether an open shared claim is certain to have made this claim queue at the gate. */
  readonly isQueued: boolean;
  /** The queued claims that this claim must not overtake. */
  readonly ahead: readonly Request[];
}

/** The conflicts that were possible before the outcomes of a step arrived. */
interface Contention {
  /** Whether several sessions held or requested a claim. */
  readonly hasRivals: boolean;
  /** Whether a session held one claim and requested another, while a second session waited too. */
  readonly mayDeadlock: boolean;
}

/** The state of one session and its transaction. */
export class Session {
  state: State = { holds: [], rows: [] };
  /** The states at BEGIN and at each savepoint. Empty outside a transaction. */
  readonly saved: State[] = [];
  /** Holds of released savepoints. PostgreSQL lets their waiters wait for the whole transaction, even after a rollback. */
  released: Hold[] = [];
  hasFailed = false;
  keepsSnapshot = false;
  /** The length of the commit log at the first statement of the transaction. */
  snapshotAt: number | undefined;
  request: Request | undefined;
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }
}

export function isClaim(step: Step): step is Claim {
  return ['plain', 'shared', 'fenced', 'maintain', 'maintain all'].includes(step.kind);
}

const covers = (claim: Claim, fence: string | null): boolean => claim.kind === 'maintain all' || claim.fence === fence;
const overlaps = (a: Claim, b: Claim): boolean => a.kind === 'maintain all' || covers(b, a.fence);

export class Model {
  /** The committed marks. */
  readonly marks: Map<string, number> = new Map();
  /** The claims of committed transactions, in commit order. */
  readonly #log: Hold[] = [];
  readonly sessions: readonly Session[];

  constructor(sessions: readonly Session[]) {
    this.sessions = sessions;
  }

  send(session: Session, step: Step): void {
    if (isClaim(step) || step.kind === 'write') session.snapshotAt ??= this.#log.length;
    const isNewSharer = step.kind === 'shared' && session.state.holds.length === 0;
    const queued = this.#others(session).flatMap(({ request }) => (request?.isQueued === true ? [request] : []));
    session.request = {
      step,
      sentAt: this.#log.length,
      isQueued: isClaim(step) && this.#mustQueue(session, step),
      ahead: isNewSharer ? queued.filter((other) => isClaim(other.step) && overlaps(step, other.step)) : [],
    };
  }

  /** Checks and applies the outcomes that have arrived since the last step. An outcome is `OK` or a SQLSTATE. */
  receive(outcomes: ReadonlyMap<Session, string>): void {
    // An end of a transaction frees the waiters, and so does an error. The claims that succeed come last.
    const rank = ([session, outcome]: [Session, string]): number => {
      if (session.request !== undefined && !isClaim(session.request.step)) return 0;
      return outcome === OK ? 2 : 1;
    };
    const arrived = [...outcomes].toSorted((a, b) => rank(a) - rank(b));
    const requests = arrived.flatMap(([session, outcome]) => (outcome === OK ? (session.request ?? []) : []));
    const contention = this.#contention();
    for (const [session, outcome] of arrived) {
      this.#apply(session, outcome, contention);
      session.request = undefined;
    }
    for (const { ahead } of requests) {
      const starved = this.sessions.find(({ request }) => request !== undefined && ahead.includes(request));
      assert(starved === undefined, `a new shared claim has overtaken ${starved?.name}`);
    }
    for (const session of this.sessions) this.#checkWait(session);
  }

  #apply(session: Session, outcome: string, contention: Contention): void {
    const { request } = session;
    assert(request !== undefined);
    const { step } = request;
    if (step.kind === 'write') this.#write(session, step, outcome);
    else if (!isClaim(step)) this.#control(session, step, outcome);
    else if (outcome === OK) this.#grant(session, step, request);
    else this.#checkRefusal(session, step, outcome, contention);
    if (outcome === OK) return;
    session.hasFailed = true;
    session.state = session.saved.at(-1) ?? session.state;
  }

  #control(session: Session, step: Exclude<Step, Claim | Write>, outcome: string): void {
    assert.equal(outcome, OK, `${session.name} failed at ${step.kind}`);
    const { saved, state } = session;
    if (step.kind === 'begin') {
      session.keepsSnapshot = step.isolation !== 'READ COMMITTED';
      session.snapshotAt = undefined;
      saved.push(state);
    } else if (step.kind === 'savepoint') {
      saved.push(state);
    } else if (step.kind === 'release') {
      session.released.push(...state.holds.slice(saved.pop()?.holds.length));
    } else if (step.kind === 'rollback to') {
      session.state = saved.at(-1) ?? state;
    } else {
      const commits = step.kind === 'commit' && !session.hasFailed;
      if (commits) this.#commit(session);
      session.state = { holds: [], rows: commits ? state.rows : (saved[0]?.rows ?? []) };
      session.released = [];
      saved.length = 0;
    }
    session.hasFailed = false;
  }

  #commit(session: Session): void {
    for (const hold of session.state.holds) {
      const { claim } = hold;
      this.#log.push(hold);
      if (claim.kind !== 'maintain all') this.marks.set(claim.fence, this.#markFor(session, claim.fence));
    }
  }

  #write(session: Session, { before, after }: Write, outcome: string): void {
    const { holds, rows } = session.state;
    const isClaimed = (row: Row | undefined) =>
      row === undefined || holds.some(({ claim }) => covers(claim, row.fence));
    const expected = isClaimed(before) && isClaimed(after) ? OK : UNCLAIMED;
    assert.equal(outcome, expected, `the guard ended a write of ${session.name} with ${outcome}, not ${expected}`);
    const kept = rows.filter((row) => row !== before);
    session.state = { holds, rows: after === undefined ? kept : [...kept, after] };
  }

  #grant(session: Session, claim: Claim, request: Request): void {
    assert(!this.#isStale(session, claim), `${session.name} has claimed with a stale token`);
    for (const other of this.#others(session)) {
      const rival = other.state.holds.find(
        (hold) => overlaps(hold.claim, claim) && !(this.#sharesMark(hold.claim) && this.#sharesMark(claim)),
      );
      assert(rival === undefined, `${session.name} has claimed beside the open claim of ${other.name}`);
    }
    if (session.keepsSnapshot) this.#checkSnapshot(session, claim, request);
    const hold = { claim, isShared: this.#isShared(session, claim, request.sentAt) };
    session.state = { ...session.state, holds: [...session.state.holds, hold] };
  }

  #checkSnapshot(session: Session, claim: Claim, request: Request): void {
    assert(!request.isQueued, `${session.name} has waited for shared claims, and has kept its older snapshot`);
    if (claim.kind === 'maintain all') return;
    const missed = this.#commitsOf(claim, session.snapshotAt);
    const missesWrite = missed.some((hold) => hold.claim.kind !== 'shared' && hold.claim.kind !== 'maintain all');
    const isRepeated = session.state.holds.some((hold) => overlaps(hold.claim, claim));
    assert(isRepeated || !missesWrite, `${session.name} has claimed with a snapshot that lacks an exclusive claim`);
  }

  #checkRefusal(session: Session, claim: Claim, outcome: string, { hasRivals, mayDeadlock }: Contention): void {
    const hasMissedCommit = this.#commitsOf(claim, session.snapshotAt).length > 0;
    const isJustified: Readonly<Record<string, boolean>> = {
      [STALE]: this.#isStale(session, claim),
      [SERIALIZATION_FAILURE]: session.keepsSnapshot && (hasRivals || hasMissedCommit),
      [DEADLOCK]: mayDeadlock,
    };
    assert(isJustified[outcome], `the claim of ${session.name} has failed with ${outcome} without a reason`);
  }

  #contention(): Contention {
    const blocking = this.sessions.filter(({ state, released }) => state.holds.length + released.length > 0);
    const requesting = this.sessions.filter(({ request }) => request !== undefined);
    const hasRivals = new Set([...blocking, ...requesting]).size > 1;
    return { hasRivals, mayDeadlock: requesting.length > 1 && requesting.some((one) => blocking.includes(one)) };
  }

  /** A claim may wait only for an open or waiting claim that conflicts with it. */
  #checkWait(session: Session): void {
    if (session.request === undefined) return;
    const own = this.#waitingHold(session);
    assert(own !== undefined, `${session.name} waits at a statement that is no claim`);
    const hasReason = this.#others(session)
      .flatMap((other) => [...other.state.holds, ...other.released, this.#waitingHold(other) ?? []].flat())
      .some((hold) => overlaps(hold.claim, own.claim) && !(hold.isShared && own.isShared));
    assert(hasReason, `${session.name} waits without a reason`);
  }

  #waitingHold(session: Session): Hold | undefined {
    const { request } = session;
    if (request === undefined || !isClaim(request.step)) return undefined;
    return { claim: request.step, isShared: this.#isShared(session, request.step, request.sentAt) };
  }

  /** `fenced` does not use the gate, and the maintenance of all fences can make a claim wait before the gate. */
  #mustQueue(session: Session, claim: Claim): boolean {
    if (claim.kind === 'fenced' || claim.kind === 'maintain all') return false;
    if (claim.kind === 'shared' && claim.token <= (this.marks.get(claim.fence) ?? 0)) return false;
    if (session.state.holds.some((hold) => overlaps(hold.claim, claim))) return false;
    const others = this.#others(session);
    if (others.some(({ request }) => request?.step.kind === 'maintain all')) return false;
    return others.some(({ state }) => state.holds.some((hold) => hold.isShared && overlaps(hold.claim, claim)));
  }

  #isShared(session: Session, claim: Claim, sentAt: number): boolean {
    const since = session.keepsSnapshot ? session.snapshotAt : sentAt;
    const wasAlone = this.#commitsOf(claim, since).every((hold) => hold.isShared);
    const isFirst = session.state.holds.every((hold) => hold.isShared || !overlaps(hold.claim, claim));
    return this.#sharesMark(claim) && wasAlone && isFirst;
  }

  #sharesMark(claim: Claim): boolean {
    return claim.kind === 'shared' && claim.token === this.marks.get(claim.fence);
  }

  #isStale(session: Session, claim: Claim): boolean {
    return 'token' in claim && claim.token < this.#markFor(session, claim.fence);
  }

  /** Returns the mark with the session's uncommitted claims. */
  #markFor(session: Session, fence: string): number {
    const tokens = session.state.holds.map(({ claim }) => ('token' in claim && covers(claim, fence) ? claim.token : 0));
    return Math.max(this.marks.get(fence) ?? 0, ...tokens);
  }

  #commitsOf(claim: Claim, since: number | undefined): Hold[] {
    return this.#log.slice(since).filter((hold) => overlaps(hold.claim, claim));
  }

  #others(session: Session): Session[] {
    return this.sessions.filter((other) => other !== session);
  }
}
