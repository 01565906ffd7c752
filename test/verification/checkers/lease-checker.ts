/**
 * Checks the responses to lease calls against the lease lifetimes in the committed log. Every response must have been
 * true at some time during its call, and no lease may expire early:
 *
 *     end >= max(grant, S of every acknowledged renewal) + ttl / rate
 *
 * S is when the client sent the renewal, because the client counts the TTL from there regardless of network delays.
 * `grant` and `end` are when those entries were first known to be committed, since no member acts on them earlier. All
 * of these are real time, which the clients' clocks show. The TTL elapses on the clock of the leader that expires the
 * lease, which runs `rate` times as fast as real time. If earlier leaders checkpointed the remaining TTL, the fastest
 * of all their clocks counts. A client whose own clock drifts has to allow for both drifts.
 *
 * The remaining TTL in a TimeToLive response is a guarantee too. Both it and a renewal count from the invocation, or
 * from one election timeout before the response if that is later, because a response cannot be older than that. A grant
 * or renewal without a response guarantees nothing.
 *
 * A checkpoint must not shorten an acknowledged renewal either, even if no leader change follows that would use it.
 *
 * lease-lateness.ts checks for leases that expire too late.
 */
import type { LeaseLife } from './lease-life.ts';
import { type AnsweredLeaseOperation, describeLeaseOperation, isAnsweredLease } from './lease-operation.ts';
import type { LeaseOperation } from './lease-operation.ts';
import type { Operation } from './operation.ts';
import { describeOperation } from './describe.ts';
import { putsOf } from './operation-facts.ts';

export interface LeaseHistory {
  readonly operations: readonly LeaseOperation[];
  /** The key-value operations. Only those that refer to a lease are checked. */
  readonly keyOperations: readonly Operation[];
  /** Sorted by grant time. */
  readonly lives: readonly LeaseLife[];
  /** Returns when exactly these leases first existed at this revision, or undefined if they never did. */
  firstListed(revision: number, ids: readonly string[]): number | undefined;
  /** Returns the clock rate of the term's leader, or undefined if that leader was never observed. */
  rateOf(term: number): number | undefined;
  /** The longest time that a response can spend inside the cluster, in ms of real time. */
  readonly answerAgeMs: number;
}

/** Tolerance for the resolution of the clocks. */
const ROUNDING_MS = 0.01;

interface Window {
  readonly startMs: number;
  readonly endMs: number;
}

export interface LeaseViolation {
  readonly checker: 'lease-answers' | 'lease-early';
  readonly message: string;
}

export function checkLeases(history: LeaseHistory): readonly LeaseViolation[] {
  const lives = new Lives(history.lives);
  const answers = [
    ...history.operations.flatMap((operation) => violationsOf(operation, lives, history)),
    ...history.keyOperations.flatMap((operation) => violationsOfPut(operation, lives)),
    ...miscounts(history),
  ];
  return [
    ...answers.map((message) => ({ checker: 'lease-answers', message }) as const),
    ...tooEarly(history, lives).map((message) => ({ checker: 'lease-early', message }) as const),
  ];
}

class Lives {
  readonly #byId = new Map<string, LeaseLife[]>();

  constructor(lives: readonly LeaseLife[]) {
    for (const life of lives) {
      const known = this.#byId.get(life.id);
      if (known === undefined) this.#byId.set(life.id, [life]);
      else known.push(life);
    }
  }

  /** Returns the leases with this ID that existed at some time in the window. */
  during(id: string, { startMs, endMs }: Window): readonly LeaseLife[] {
    const all = this.#byId.get(id) ?? [];
    return all.filter(({ granted, ended }) => granted.atMs <= endMs && (ended === undefined || ended.atMs >= startMs));
  }

  /** Returns whether, at some time in the window, no lease had this ID. */
  mayBeAbsent(id: string, { startMs, endMs }: Window): boolean {
    const all = this.#byId.get(id) ?? [];
    return !all.some(({ granted, ended }) => granted.atMs < startMs && (ended === undefined || ended.atMs > endMs));
  }
}

function violationsOf(operation: LeaseOperation, lives: Lives, history: LeaseHistory): readonly string[] {
  const complaint = isAnsweredLease(operation)
    ? aboutAnswer(operation, lives, history)
    : aboutRefusal(operation, lives);
  return complaint === undefined ? [] : [`${describeLeaseOperation(operation)}: ${complaint}`];
}

function aboutRefusal(operation: LeaseOperation, lives: Lives): string | undefined {
  const { call, outcome } = operation;
  if (outcome.kind !== 'failed' || call.kind === 'leases') return undefined;
  if (outcome.code === 'LEASE_EXISTS' && lives.during(call.id, operation).length === 0)
    return 'the lease did not exist';
  if (outcome.code === 'LEASE_NOT_FOUND' && !lives.mayBeAbsent(call.id, operation))
    return 'the lease existed throughout the call';
  return undefined;
}

function aboutAnswer(operation: AnsweredLeaseOperation, lives: Lives, history: LeaseHistory): string | undefined {
  const { call, outcome } = operation;
  const { answer } = outcome;
  if (call.kind !== answer.kind) return `wrong response kind ${answer.kind}`;
  if (answer.kind === 'leases') {
    const sinceMs = history.firstListed(outcome.revision, answer.ids);
    return sinceMs !== undefined && sinceMs <= operation.endMs ? undefined : 'no member ever had exactly these leases';
  }
  if (call.kind === 'leases') return undefined;
  const id = answer.kind === 'grant' ? answer.id : call.id;
  const there = lives.during(id, operation);
  switch (answer.kind) {
    case 'grant': {
      const isIn = ({ granted, ttlMs }: LeaseLife): boolean =>
        granted.atMs >= operation.startMs && granted.atMs <= operation.endMs && ttlMs === answer.ttl * 1000;
      if (call.kind === 'grant' && call.id !== '0' && call.id !== id) return 'the lease ID is not the requested one';
      if (call.kind === 'grant' && answer.ttl < call.ttl) return 'the TTL is less than requested';
      return there.some(isIn) ? undefined : 'the lease was not granted during the call';
    }
    case 'revoke':
      return there.some(({ ended }) => ended?.cause === 'revoked' && ended.atMs <= operation.endMs)
        ? undefined
        : 'the lease was not revoked during the call';
    case 'keepAlive':
      return answer.ttl === 0
        ? absence(id, operation, lives)
        : presence(there, (life) => secondsOf(life) === answer.ttl);
    case 'timeToLive':
      if (answer.ttl === -1) return absence(id, operation, lives);
      return presence(there, (life) => {
        if (secondsOf(life) !== answer.grantedTtl || answer.ttl > answer.grantedTtl) return false;
        return call.kind !== 'timeToLive' || !call.keys || hadKeys(life, answer.keys, operation);
      });
  }
}

function absence(id: string, operation: LeaseOperation, lives: Lives): string | undefined {
  return lives.mayBeAbsent(id, operation) ? undefined : 'the lease existed throughout the call';
}

function presence(there: readonly LeaseLife[], isSo: (life: LeaseLife) => boolean): string | undefined {
  if (there.length === 0) return 'the lease never existed during the call';
  return there.some(isSo) ? undefined : 'the lease never matched the response during the call';
}

function secondsOf({ ttlMs }: LeaseLife): number {
  return Math.floor(ttlMs / 1000);
}

/** Returns whether exactly these keys were attached to the lease at some time in the window. */
function hadKeys({ keys }: LeaseLife, shown: readonly string[], { startMs, endMs }: Window): boolean {
  return keys.some((since, place) => {
    const untilMs = keys[place + 1]?.atMs ?? Infinity;
    return since.atMs <= endMs && untilMs >= startMs && since.keys.join('\n') === shown.join('\n');
  });
}

/** Checks that a put failed with LEASE_NOT_FOUND only if one of its leases was missing during the call. */
function violationsOfPut(operation: Operation, lives: Lives): readonly string[] {
  const { call, outcome } = operation;
  if (outcome.kind !== 'failed' || outcome.code !== 'LEASE_NOT_FOUND') return [];
  const named = putsOf(call).flatMap(({ lease }) => lease ?? []);
  if (named.some((lease) => lives.mayBeAbsent(lease, operation))) return [];
  return [`${describeOperation(operation)}: its leases existed throughout the call`];
}

/** Checks that each acknowledged grant or revoke has its own log entry, and each entry has a call that did not fail. */
function miscounts({ operations, lives }: LeaseHistory): readonly string[] {
  const asked = { grant: new Counts(), revoke: new Counts() };
  const done = { grant: new Counts(), revoke: new Counts() };
  const told = { grant: new Counts(), revoke: new Counts() };
  let unnamed = 0;
  for (const { call, outcome } of operations) {
    if ((call.kind !== 'grant' && call.kind !== 'revoke') || outcome.kind === 'failed') continue;
    const id = outcome.kind === 'ok' && outcome.answer.kind === 'grant' ? outcome.answer.id : call.id;
    asked[call.kind].add(id);
    if (outcome.kind === 'ok') told[call.kind].add(id);
    if (id === '0') unnamed += 1;
  }
  for (const { id, ended } of lives) {
    done.grant.add(id);
    if (ended?.cause === 'revoked') done.revoke.add(id);
  }
  const complaints: string[] = [];
  let strange = 0;
  for (const kind of ['grant', 'revoke'] as const) {
    for (const id of new Set([...done[kind].ids, ...told[kind].ids])) {
      const [calls, times, answers] = [asked[kind].of(id), done[kind].of(id), told[kind].of(id)];
      if (times < answers)
        complaints.push(`${answers} responses confirmed a ${kind} of lease ${id}, of which there were ${times}`);
      else if (kind === 'grant' && calls === 0) strange += times;
      else if (times > calls) complaints.push(`lease ${id} saw a ${kind} ${times} times for ${calls} calls`);
    }
  }
  // A lease with no matching call must come from an indeterminate grant that let the member choose the ID.
  if (strange > unnamed) complaints.push(`${strange} leases were granted without a request`);
  return complaints;
}

class Counts {
  readonly #counts = new Map<string, number>();

  get ids(): Iterable<string> {
    return this.#counts.keys();
  }

  of(id: string): number {
    return this.#counts.get(id) ?? 0;
  }

  add(id: string): void {
    this.#counts.set(id, this.of(id) + 1);
  }
}

interface Promised {
  readonly untilMs: number;
  readonly by: string;
}

function tooEarly(history: LeaseHistory, lives: Lives): readonly string[] {
  const answers = new Map<LeaseLife, AnsweredLeaseOperation[]>();
  for (const operation of history.operations.filter(isAnsweredLease)) {
    const { call } = operation;
    if (call.kind !== 'keepAlive' && call.kind !== 'timeToLive') continue;
    // If two leases had this ID during the call, the response may refer to either.
    const [life, ...others] = lives.during(call.id, operation);
    if (life === undefined || others.length > 0) continue;
    answers.set(life, [...(answers.get(life) ?? []), operation]);
  }
  return history.lives.flatMap((life) => {
    const rate = fastestOf(life, history);
    if (rate === undefined) return [];
    const answered = answers.get(life) ?? [];
    return earlyExpiry(life, answered, rate, history.answerAgeMs) ?? shortCheckpoint(life, answered, rate) ?? [];
  });
}

function earlyExpiry(
  life: LeaseLife,
  answered: readonly AnsweredLeaseOperation[],
  rate: number,
  answerAgeMs: number,
): string | undefined {
  const { ended, granted, ttlMs, id } = life;
  if (ended?.cause !== 'expired') return undefined;
  const all: Promised[] = [
    { untilMs: granted.atMs + ttlMs / rate, by: `its grant at ${granted.atMs} ms` },
    ...answered.flatMap((operation) => promisedBy(operation, life, rate, answerAgeMs)),
  ];
  const broken = all.find(({ untilMs }) => ended.atMs < untilMs - ROUNDING_MS);
  if (broken === undefined) return undefined;
  const end = `lease ${id} of ${ttlMs} ms ran out at ${ended.atMs} ms, in term ${ended.term}`;
  return `${end}, and was promised until ${broken.untilMs} ms by ${broken.by}`;
}

/**
 * Finds a checkpoint from which a new leader could expire the lease early. That leader could start counting as soon as
 * the checkpoint is committed, so the checkpoint must cover every renewal acknowledged before the next one replaces it.
 */
function shortCheckpoint(
  { id, ttlMs, checkpoints }: LeaseLife,
  answered: readonly AnsweredLeaseOperation[],
  rate: number,
): string | undefined {
  const renewals = answered.filter(({ outcome: { answer } }) => answer.kind === 'keepAlive' && answer.ttl > 0);
  for (const [place, { remainingMs, atMs }] of checkpoints.entries()) {
    if (remainingMs === 0) continue;
    const replacedMs = checkpoints[place + 1]?.atMs ?? Infinity;
    const coveredToMs = atMs - (ttlMs - remainingMs) / rate + ROUNDING_MS;
    const lost = renewals.find(({ startMs, endMs }) => startMs > coveredToMs && endMs < replacedMs);
    if (lost === undefined) continue;
    const checkpoint = `the checkpoint at ${atMs} ms leaves lease ${id} only ${remainingMs} of ${ttlMs} ms`;
    return `${checkpoint}, despite ${describeLeaseOperation(lost)}`;
  }
  return undefined;
}

function promisedBy(
  operation: AnsweredLeaseOperation,
  { ttlMs }: LeaseLife,
  rate: number,
  answerAgeMs: number,
): readonly Promised[] {
  const { call, startMs, endMs, outcome } = operation;
  const { answer } = outcome;
  const by = describeLeaseOperation(operation);
  if ((answer.kind !== 'keepAlive' && answer.kind !== 'timeToLive') || answer.ttl <= 0) return [];
  // With `keys`, the keys are read after the leader reports the TTL, so the TTL may be as old as the call.
  const toldMs = call.kind === 'timeToLive' && call.keys ? startMs : Math.max(startMs, endMs - answerAgeMs);
  const leftMs = answer.kind === 'keepAlive' ? ttlMs : answer.ttl * 1000;
  return [{ untilMs: toldMs + leftMs / rate, by }];
}

/** Returns the fastest rate among the leaders' clocks that counted down this lease, or undefined if one is unknown. */
function fastestOf({ checkpoints, ended }: LeaseLife, history: LeaseHistory): number | undefined {
  const terms = [...checkpoints.map(({ term }) => term), ...(ended === undefined ? [] : [ended.term])];
  const rates = terms.map((term) => history.rateOf(term));
  return rates.includes(undefined) ? undefined : rates.reduce((a, b) => Math.max(a ?? 0, b ?? 0), 0);
}
