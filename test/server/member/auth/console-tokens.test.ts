/** Tests the console's logins on several members: a logout ends a token everywhere, and nothing revives it. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { CONSOLE_LOGINS_MAX, CONSOLE_LOGINS_PER_USER_MAX } from '../../../../server/member/auth/console-logins.ts';
import { ConsoleTokens } from '../../../../server/member/auth/console-tokens.ts';
import { TokenExtensions } from '../../../../server/member/auth/token-extensions.ts';
import { TokenSharing } from '../../../../server/member/auth/token-sharing.ts';
import { type TokenScheme, Tokens } from '../../../../server/member/auth/tokens.ts';
import { jwtTokens } from '../../../../server/secrets/jwt-tokens.ts';
import { nodeSecrets as secrets } from '../../../../server/secrets/node-secrets.ts';
import { NodeCluster } from '../../node/node-cluster.ts';

const ttlMs = 60_000;
const [ALICE, BOB] = [10, 11];
const IDS = [1n, 2n, 3n];

/** Each member's tokens and their sharing. The links between them are separate from those of Raft. */
async function started(scheme: TokenScheme = new Tokens({ secrets, ttlMs })) {
  const cluster = new NodeCluster(3);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.run(leader.auth.change({ kind: 'addUser', name: 'root', password: '' }));
  await cluster.run(leader.auth.change({ kind: 'grantRole', user: 'root', role: 'root' }));
  await cluster.run(leader.auth.enable());
  await cluster.quiet();
  const { clock } = cluster;
  const { auth, sessions } = leader.node.machine;
  const links = { isCut: (_from: bigint, _to: bigint): boolean => false };
  const sharings = new Map<bigint, TokenSharing>();
  const start = (id: bigint) => {
    const tokens = new ConsoleTokens({ scheme, secrets, clock, ttlMs });
    const sharing = new TokenSharing({
      node: cluster.member(id).node,
      clock,
      extensions: new TokenExtensions(),
      logins: tokens.logins,
      ttlMs,
      async send(peer, request) {
        const receiver = sharings.get(peer);
        if (receiver === undefined || links.isCut(id, peer) || links.isCut(peer, id)) throw new Error('not connected');
        return receiver.receive(request);
      },
    });
    sharings.get(id)?.stop();
    sharings.set(id, sharing);
    sharing.start();
    return {
      tokens,
      sharing,
      logIn: (caller = ALICE) => tokens.logIn(caller, auth, sessions.timeMs),
      logOut: (token: string, timeMs = sessions.timeMs) => tokens.logOut(token, auth, timeMs) && sharing.share(),
      accepts: (token: string) => tokens.loginOf(token, auth, sessions.timeMs) !== undefined,
    };
  };
  const [first, second, third] = [start(1n), start(2n), start(3n)];
  const accepted = (token: string) => [first, second, third].map(({ accepts }) => accepts(token));
  await clock.advance(1);
  return { cluster, leader, clock, auth, sessions, links, start, first, second, third, accepted };
}

it('a login works on every member at once, and its logout ends no other login of the user', async () => {
  const { first, second, accepted } = await started();
  const [one, other] = [first.logIn(), first.logIn()];
  expect(accepted(one)).toEqual([true, true, true]);
  await second.logOut(one);
  expect(accepted(one)).toEqual([false, false, false]);
  expect(accepted(other)).toEqual([true, true, true]);
});

it('a login lasts while it is used on any member, and ends when it is idle', async () => {
  const { clock, first, accepted } = await started();
  const token = first.logIn();
  for (let step = 0; step < 3; step += 1) {
    await clock.advance(ttlMs / 2);
    expect(first.accepts(token)).toBe(true);
  }
  await clock.advance(5_000);
  expect(accepted(token)).toEqual([true, true, true]);
  await clock.advance(ttlMs + 30_000);
  expect(accepted(token)).toEqual([false, false, false]);
  expect(first.tokens.logins.all()).toEqual([]);
});

it('a member that was cut off during a logout learns of it from any peer, and its extensions revive nothing', async () => {
  const { clock, links, first, third, accepted } = await started();
  const token = first.logIn();
  links.isCut = (from) => from === 3n;
  await first.logOut(token);
  for (let step = 0; step < 4; step += 1) {
    expect(third.accepts(token)).toBe(true);
    await clock.advance(ttlMs / 2);
  }
  links.isCut = (from, to) => from === 3n && to === 1n;
  await clock.advance(5_000);
  expect(accepted(token)).toEqual([false, false, false]);
});

it('a logout reaches a member through a third one if the direct link is broken', async () => {
  const { clock, links, first, accepted } = await started();
  const token = first.logIn();
  await clock.advance(15_000);
  links.isCut = (from, to) => from === 3n && to === 1n;
  await first.logOut(token);
  await clock.advance(5_000);
  expect(accepted(token)).toEqual([false, false, false]);
});

it('a logout on a member with a stale cluster time takes effect when that member returns', async () => {
  const { clock, sessions, links, first, third, accepted } = await started();
  const token = first.logIn();
  const staleMs = sessions.timeMs;
  links.isCut = (from) => from === 3n;
  await third.logOut(token, staleMs);
  for (let step = 0; step < 4; step += 1) {
    expect(first.accepts(token)).toBe(true);
    await clock.advance(ttlMs / 2);
  }
  links.isCut = () => false;
  await clock.advance(5_000);
  expect(accepted(token)).toEqual([false, false, false]);
});

it('a restarted member learns the logins and logouts of its peers, and a restart of all members ends every login', async () => {
  const { clock, links, start, first } = await started();
  const [kept, ended] = [first.logIn(), first.logIn()];
  await first.logOut(ended);
  await clock.advance(1);
  const restarted = start(1n);
  expect(restarted.accepts(ended)).toBe(false);
  await restarted.sharing.catchUp();
  expect([kept, ended].map(restarted.accepts)).toEqual([true, false]);
  links.isCut = () => true;
  const all = IDS.map(start);
  links.isCut = () => false;
  await Promise.all(all.map(({ sharing }) => sharing.catchUp()));
  expect(all.flatMap(({ accepts }) => [kept, ended].filter(accepts))).toEqual([]);
});

it("a flood of logins and logouts revives no token, ends no login, and blocks only that user's logins for a while", async () => {
  const { clock, auth, sessions, first, accepted } = await started();
  const [kept, ended] = [first.logIn(), first.logIn()];
  await first.logOut(ended);
  for (let count = 1; count < CONSOLE_LOGINS_PER_USER_MAX; count += 1)
    first.tokens.logOut(first.logIn(), auth, sessions.timeMs);
  expect(() => first.logIn()).toThrow('the user has 1000 recent console logouts');
  await first.sharing.share();
  expect([...accepted(ended), ...accepted(kept)]).toEqual([false, false, false, true, true, true]);
  expect(first.accepts(first.logIn(BOB))).toBe(true);
  await first.logOut(kept);
  expect(accepted(kept)).toEqual([false, false, false]);
  await clock.advance(ttlMs + 30_000);
  expect(first.accepts(first.logIn())).toBe(true);
});

it('the logouts of all users are limited, never block root, and make room only when they expire', async () => {
  const { auth, sessions, first } = await started();
  const { logins } = first.tokens;
  const revoked = (caller: number) => ({ id: `${caller}`, caller, expiresAt: sessions.timeMs, isRevoked: true });
  logins.merge(Array.from({ length: CONSOLE_LOGINS_MAX + 5 }, (_, caller) => revoked(caller)));
  expect(() => first.logIn()).toThrow('the cluster has 8000 recent console logouts');
  expect(logins.all()).toHaveLength(CONSOLE_LOGINS_MAX + 5);
  expect(first.accepts(first.logIn(auth.user('root')?.login))).toBe(true);
  first.tokens.logIn(ALICE, auth, sessions.timeMs + ttlMs);
  expect(logins.all().filter(({ isRevoked }) => isRevoked)).toHaveLength(CONSOLE_LOGINS_MAX);
});

it('a script that never logs out blocks no login of its user, and ends neither a login in use nor a logout', async () => {
  const { clock, first, third, accepted } = await started();
  const [used, ended, oldest] = [first.logIn(), first.logIn(), first.logIn()];
  await first.logOut(ended);
  for (let count = 2; count < CONSOLE_LOGINS_PER_USER_MAX; count += 1) first.logIn();
  await clock.advance(35_000);
  expect(first.accepts(used)).toBe(true);
  const newest = first.logIn();
  await clock.advance(15_000);
  expect([used, newest].flatMap(accepted)).not.toContain(false);
  expect([ended, oldest].flatMap(accepted)).not.toContain(true);
  expect(third.tokens.logins.all()).toHaveLength(CONSOLE_LOGINS_PER_USER_MAX + 1);
});

it('at the limit of the cluster, only the users with the most logins lose one', async () => {
  const { clock, sessions, first } = await started();
  const { logins } = first.tokens;
  const idle = first.logIn();
  await clock.advance(35_000);
  const expiresAt = sessions.timeMs + ttlMs;
  const ofScript = (place: number) => ({ id: `${place}`, caller: 100 + (place % 10), expiresAt, isRevoked: false });
  logins.merge(Array.from({ length: CONSOLE_LOGINS_MAX }, (_, place) => ofScript(place)));
  const token = first.logIn(BOB);
  await clock.advance(5_000);
  expect(logins.all()).toHaveLength(CONSOLE_LOGINS_MAX);
  expect([idle, token].map(first.accepts)).toEqual([true, true]);
});

it('a logout on any member notifies the subscribers of that login once', async () => {
  const { clock, auth, first, third } = await started();
  const [one, other] = [first.logIn(), first.logIn()];
  const calls: string[] = [];
  third.tokens.onLogout(one, auth, () => calls.push('one'));
  third.tokens.onLogout(one, auth, () => calls.push('unsubscribed'))?.();
  third.tokens.onLogout(other, auth, () => calls.push('other'));
  await first.logOut(one);
  expect(calls).toEqual(['one']);
  await clock.advance(15_000);
  expect(calls).toEqual(['one']);
});

it("a peer's message from before the logout revives nothing", async () => {
  const { sessions, first, third, accepted } = await started();
  const token = first.logIn();
  const consoleLogins = first.tokens.logins.all().map((one) => ({ ...one, expiresAt: sessions.timeMs + 2 * ttlMs }));
  await first.logOut(token);
  third.sharing.receive({ tokenExtensions: [], consoleLogins, allExtensions: false });
  await third.sharing.share();
  expect(accepted(token)).toEqual([false, false, false]);
});

it('without authentication no logout is recorded, and enabling it again revives no token', async () => {
  const { cluster, leader, auth, first, accepted } = await started();
  const [one, other] = [first.logIn(), first.logIn()];
  await first.logOut(one);
  await cluster.run(leader.auth.change({ kind: 'disable' }, { caller: auth.user('root')?.login ?? 0 }));
  expect(first.logOut(other)).toBe(false);
  await cluster.run(leader.auth.change({ kind: 'enable', tokenKey: secrets.newKey() }));
  expect([one, other].flatMap(accepted)).not.toContain(true);
});

it('a login lasts while the cluster has no leader, and its logout still reaches the other members', async () => {
  const { cluster, leader, clock, first, accepted } = await started();
  for (const id of IDS) if (id !== leader.node.id) cluster.crash(id);
  await clock.advance(30_000);
  expect(leader.node.leader).toBe(0n);
  const token = first.logIn();
  await clock.advance(2 * ttlMs);
  expect(accepted(token)).toEqual([true, true, true]);
  await first.logOut(token);
  expect(accepted(token)).toEqual([false, false, false]);
});

it('a changed token is neither accepted nor recorded', async () => {
  const { first } = await started();
  const token = first.logIn();
  for (const changed of ['console.', token.replace(`.${ALICE}.`, `.${BOB}.`), `${token} `, token.slice(0, -1)])
    expect([first.accepts(changed), first.logOut(changed)]).toEqual([false, false]);
  expect(first.tokens.logins.all()).toHaveLength(1);
});

it('with JWT, a logout ends the login, and no part of its token is a credential', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const privateKey = join(folder, 'secret');
  await writeFile(privateKey, 'a long shared secret');
  const scheme = await jwtTokens({ algorithm: 'HS256', publicKey: undefined, privateKey, ttlMs });
  const { first, second, accepted } = await started(scheme);
  const token = first.logIn();
  const jwt = token.slice('console.'.length);
  const inner = scheme.envelope?.open(jwt);
  expect([token, jwt, `${inner}`, `console.${inner}`].map(second.accepts)).toEqual([true, false, false, false]);
  await second.logOut(token);
  expect(accepted(token)).toEqual([false, false, false]);
});
