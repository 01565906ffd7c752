/** Sends the matrix's requests over real gRPC, to check that this transport gives the same verdicts. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { firstSeed } from '../../harness/seed.ts';
import { serveMember, type ServedMember } from '../../server/rpc/served-member.ts';
import { streamOf } from '../../../testing/virtual/draws.ts';
import { send, type SentCase, drawCase, findingOf, groupsOf } from './cases.ts';
import { type TestUser, type Accounts, randomAccounts } from './accounts.ts';
import { setupCalls, type EncodedCall, TOKEN_INVALIDATION_CALLS, loginCall, tokenIn } from './account-calls.ts';
import { GrpcJsConnection } from './grpc-js-connection.ts';
import { createLeaseState, type Until } from './lease-state.ts';
import { call } from './member-call.ts';
import { UserSession } from './user-session.ts';
import { type UserClient, REQUEST_KINDS } from './request-kinds.ts';

const WAVE = 200;
/** Calls that may block or send no response when they are authorized. */
const MAY_BE_SILENT = /Lock$|Campaign$|Observe$|Acquire$|session (cancel|grantAwait)$/;

let member: ServedMember;
beforeEach(async () => {
  member = await serveMember({ hasUsers: true });
});
afterEach(() => member.close());

const until: Until = async (holds) => {
  await vi.waitUntil(holds, { timeout: 60_000, interval: 2 });
};

async function done(
  client: GrpcJsConnection,
  { path, request }: EncodedCall,
  token?: string,
): Promise<Uint8Array | undefined> {
  const pending = call(client, { path, isStream: false, request }, token);
  await until(() => pending.result !== undefined);
  expect(pending.result?.detail, path).toBe('OK ');
  return pending.result?.message;
}

async function clientsOf(accounts: Accounts): Promise<ReadonlyMap<TestUser, UserClient>> {
  const connection = new GrpcJsConnection(member.connect());
  for (const each of setupCalls(accounts)) await done(connection, each);
  const clients = new Map<TestUser, UserClient>();
  for (const user of accounts.users) {
    const token = user.login === 'none' ? undefined : tokenIn(await done(connection, loginCall(user)));
    clients.set(user, { member: 1n, connection, token, session: new UserSession(connection, token) });
  }
  for (const each of TOKEN_INVALIDATION_CALLS) await done(connection, each, rootOf(clients).token);
  return clients;
}

function rootOf(clients: ReadonlyMap<TestUser, UserClient>): UserClient {
  const root = [...clients].find(([{ name }]) => name === 'root');
  if (root === undefined) throw new Error('the accounts have no root user');
  return root[1];
}

it('every request of every user over gRPC is allowed or denied as the permission model predicts', async () => {
  const random = streamOf(firstSeed(), 'doors');
  const accounts = randomAccounts(random);
  const clients = await clientsOf(accounts);
  // Every user makes every kind of request once.
  const cases = Array.from({ length: accounts.users.length * REQUEST_KINDS.length }, (_, turn) =>
    drawCase(random, accounts, 2 * turn),
  );
  const mismatches: string[] = [];
  for (let from = 0; from < cases.length; from += WAVE) {
    const wave = cases.slice(from, from + WAVE);
    const leaseState = await createLeaseState(until, rootOf(clients).session, wave);
    for (const group of groupsOf(wave)) {
      const sent = group.flatMap((testCase) => {
        const client = clients.get(testCase.user);
        return client === undefined ? [] : [send(testCase, client)];
      });
      const mayStayPending = (each: SentCase): boolean =>
        MAY_BE_SILENT.test(each.testCase.requestKind.name) && findingOf(each, leaseState).expected === 'allowed';
      await until(() => sent.every((each) => each.pending.result !== undefined || mayStayPending(each)));
      for (const each of sent) {
        const { mismatch } = findingOf(each, leaseState);
        if (mismatch !== undefined) mismatches.push(mismatch);
        each.pending.cancel();
      }
    }
  }
  expect(mismatches).toEqual([]);
});
