/** One case of the authorization matrix: a user, a request, and the comparison of the response with the model. */
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { LeaseDefinition, LeaseLeasesResponse } from '../../../proto/gen/etcd/lease.ts';
import { compareBigints } from '../../../server/lib/bytes.ts';
import type { Random } from '../../../server/lib/random.ts';
import { pick } from '../../../testing/virtual/draws.ts';
import type { AuthResult, Verdict } from './auth-result.ts';
import { type LeaseState, listedLeases, pathOf } from './call-rules.ts';
import type { TestUser, Accounts } from './accounts.ts';
import { ArgumentGenerator } from './argument-generator.ts';
import type { PendingCall } from './member-call.ts';
import { type UserClient, type TestRequest, type RequestKind, REQUEST_KINDS, verdictOf } from './request-kinds.ts';

export interface Case {
  readonly number: number;
  readonly user: TestUser;
  readonly requestKind: RequestKind;
  readonly generator: ArgumentGenerator;
  readonly testRequest: TestRequest;
}

export interface SentCase {
  readonly testCase: Case;
  readonly client: UserClient;
  readonly pending: PendingCall;
}

const LIST = pathOf(LeaseDefinition, LeaseDefinition.methods.leaseLeases);
const DISABLE = pathOf(AuthDefinition, AuthDefinition.methods.authDisable);
/** The request kinds whose verdict depends on keys in many ways. They are drawn more often. */
const RICH = REQUEST_KINDS.filter(({ name }) =>
  /KV\/(Range|Put|Txn|DeleteRange)$|Describe$|session (read|put|txn|grantAcquire)$/.test(name),
);
/** The request kinds that always go through the Raft log. */
const WRITES = REQUEST_KINDS.filter(({ name }) =>
  /(KV\/Put|DeleteRange|LeaseRevoke|Lock|Acquire|Release|session (put|deleteRange|leaseRevoke|grant(Acquire|Release)))$/.test(
    name,
  ),
);

/** Draws a case. Even-numbered cases iterate over all pairs of user and request kind, and odd ones are random. */
export function drawCase(random: Random, { users }: Accounts, number: number): Case {
  const turn = Math.floor(number / 2);
  const isInTurn = number % 2 === 0;
  const user = (isInTurn ? users[turn % users.length] : undefined) ?? pick(random, users);
  const inTurn = REQUEST_KINDS[Math.floor(turn / users.length) % REQUEST_KINDS.length];
  const requestKind = (isInTurn ? inTurn : undefined) ?? pick(random, RICH);
  // AuthDisable by root would turn off authorization for all later cases.
  const isEnd = requestKind.name === DISABLE && user.rights.isRoot;
  return caseOf(random, user, isEnd ? pick(random, RICH) : requestKind, number);
}

/** Draws a write by an authenticated user without the root role. */
export function drawWrite(random: Random, { users }: Accounts, number: number): Case {
  const candidates = users.filter(({ login, rights }) => login === 'valid' && !rights.isRoot);
  return caseOf(random, pick(random, candidates), pick(random, WRITES), number);
}

function caseOf(random: Random, user: TestUser, requestKind: RequestKind, number: number): Case {
  const generator = new ArgumentGenerator(random, user, number);
  return { number, user, requestKind, generator, testRequest: requestKind.testRequest(generator) };
}

/** Splits cases into groups that can be sent concurrently, because no case affects another's verdict in its group. */
export function groupsOf(cases: readonly Case[]): readonly (readonly Case[])[] {
  const isList = ({ requestKind }: Case): boolean => requestKind.name === LIST;
  return [
    cases.filter(isList),
    cases.filter((testCase) => !isList(testCase) && !testCase.generator.deletesRange),
    cases.filter(({ generator }) => generator.deletesRange),
  ];
}

export const send = (testCase: Case, client: UserClient): SentCase => ({
  testCase,
  client,
  pending: testCase.testRequest.send(client),
});

export interface Finding {
  readonly expected: Verdict;
  readonly isServed: boolean;
  /** A description of the mismatch, or undefined if the response agrees with the model. */
  readonly mismatch: string | undefined;
}

/** Compares a response with the model. Pass `user` if the user's permissions changed after the case was drawn. */
export function findingOf(
  { testCase, client, pending }: SentCase,
  leaseState: LeaseState,
  user = testCase.user,
): Finding {
  const { requestKind, testRequest } = testCase;
  const result: AuthResult = pending.result ?? { verdict: 'allowed', detail: 'nothing' };
  const expected = verdictOf(testRequest, user.login, user, leaseState);
  const isServed = result.verdict !== 'not served';
  const who = user.name === '' ? 'an anonymous user' : user.name;
  const title = `case ${testCase.number}, ${who} asks member ${client.member} for ${requestKind.name}`;
  const mismatch = (text: string) => ({ expected, isServed, mismatch: `${title} ${testRequest.text()}: ${text}` });
  if (isServed && result.verdict !== expected) return mismatch(`${expected}, but ${result.verdict}: ${result.detail}`);
  if (requestKind.name === LIST && expected === 'allowed') {
    const { leases } = LeaseLeasesResponse.decode(result.message ?? new Uint8Array());
    const seen = leases.map(({ ID }) => ID).filter((id) => leaseState.leases.has(id));
    const [actual, right] = [seen, listedLeases(user, leaseState)].map((ids) => [...ids].sort(compareBigints).join());
    if (actual !== right) return mismatch(`a list of leases ${right}, but ${actual}`);
  }
  return { expected, isServed, mismatch: undefined };
}
