/** One case of the authorization matrix: a user, a request, and the comparison of the response with the model. */
import { AuthDefinition } from '@quorate/proto/etcd/auth.js';
import { LeaseDefinition, LeaseLeasesResponse } from '@quorate/proto/etcd/lease.js';
import { compareBigints } from '../../../server/lib/bytes.js';
import type { Random } from '../../../server/lib/random.js';
import { pick } from '../../../testing/virtual/draws.js';
import type { Answer, Verdict } from './answer.js';
import { type Holdings, listedLeases, pathOf } from './call-rules.js';
import type { Actor, Cast } from './cast.js';
import { Draw } from './draw.js';
import type { PendingCall } from './member-line.js';
import { type Line, type Question, type Subject, SUBJECTS, verdictOf } from './subjects.js';

export interface Case {
  readonly number: number;
  readonly actor: Actor;
  readonly subject: Subject;
  readonly draw: Draw;
  readonly question: Question;
}

export interface Asked {
  readonly one: Case;
  readonly line: Line;
  readonly pending: PendingCall;
}

const LIST = pathOf(LeaseDefinition, LeaseDefinition.methods.leaseLeases);
const DISABLE = pathOf(AuthDefinition, AuthDefinition.methods.authDisable);
/** The request kinds whose verdict depends on keys in many ways. They are drawn more often. */
const RICH = SUBJECTS.filter(({ name }) =>
  /KV\/(Range|Put|Txn|DeleteRange)$|Describe$|session (read|put|txn|grantAcquire)$/.test(name),
);
/** The request kinds that always go through the Raft log. */
const WRITES = SUBJECTS.filter(({ name }) =>
  /(KV\/Put|DeleteRange|LeaseRevoke|Lock|Acquire|Release|session (put|deleteRange|leaseRevoke|grant(Acquire|Release)))$/.test(
    name,
  ),
);

/** Draws a case. Even-numbered cases iterate over all pairs of user and request kind, and odd ones are random. */
export function drawCase(random: Random, { actors }: Cast, number: number): Case {
  const turn = Math.floor(number / 2);
  const isInTurn = number % 2 === 0;
  const actor = (isInTurn ? actors[turn % actors.length] : undefined) ?? pick(random, actors);
  const inTurn = SUBJECTS[Math.floor(turn / actors.length) % SUBJECTS.length];
  const subject = (isInTurn ? inTurn : undefined) ?? pick(random, RICH);
  // AuthDisable by root would turn off authorization for all later cases.
  const isEnd = subject.name === DISABLE && actor.rights.isRoot;
  return caseOf(random, actor, isEnd ? pick(random, RICH) : subject, number);
}

/** Draws a write by an authenticated user without the root role. */
export function drawWrite(random: Random, { actors }: Cast, number: number): Case {
  const users = actors.filter(({ login, rights }) => login === 'valid' && !rights.isRoot);
  return caseOf(random, pick(random, users), pick(random, WRITES), number);
}

function caseOf(random: Random, actor: Actor, subject: Subject, number: number): Case {
  const draw = new Draw(random, actor, number);
  return { number, actor, subject, draw, question: subject.question(draw) };
}

/** Splits cases into groups that can be sent concurrently, because no case affects another's verdict in its group. */
export function groupsOf(cases: readonly Case[]): readonly (readonly Case[])[] {
  const isList = ({ subject }: Case): boolean => subject.name === LIST;
  return [
    cases.filter(isList),
    cases.filter((one) => !isList(one) && !one.draw.deletesRange),
    cases.filter(({ draw }) => draw.deletesRange),
  ];
}

export const ask = (one: Case, line: Line): Asked => ({ one, line, pending: one.question.ask(line) });

export interface Finding {
  readonly expected: Verdict;
  readonly isServed: boolean;
  /** A description of the mismatch, or undefined if the response agrees with the model. */
  readonly mismatch: string | undefined;
}

/** Compares a response with the model. Pass `actor` if the user's permissions changed after the case was drawn. */
export function findingOf({ one, line, pending }: Asked, held: Holdings, actor = one.actor): Finding {
  const { subject, question } = one;
  const answer: Answer = pending.answer ?? { verdict: 'allowed', said: 'nothing' };
  const expected = verdictOf(question, actor.login, actor, held);
  const isServed = answer.verdict !== 'not served';
  const who = actor.name === '' ? 'an anonymous user' : actor.name;
  const title = `case ${one.number}, ${who} asks member ${line.member} for ${subject.name}`;
  const mismatch = (text: string) => ({ expected, isServed, mismatch: `${title} ${question.text()}: ${text}` });
  if (isServed && answer.verdict !== expected) return mismatch(`${expected}, but ${answer.verdict}: ${answer.said}`);
  if (subject.name === LIST && expected === 'allowed') {
    const { leases } = LeaseLeasesResponse.decode(answer.message ?? new Uint8Array());
    const seen = leases.map(({ ID }) => ID).filter((id) => held.leases.has(id));
    const [told, right] = [seen, listedLeases(actor, held)].map((ids) => [...ids].sort(compareBigints).join());
    if (told !== right) return mismatch(`a list of leases ${right}, but ${told}`);
  }
  return { expected, isServed, mismatch: undefined };
}
