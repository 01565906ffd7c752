import { beforeEach, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.ts';
import type { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { Logins } from '../../../../server/member/auth/logins.ts';
import type { UserRecord } from '../../../../server/state/model/auth-records.ts';
import { plainSecrets } from '../../../../testing/virtual/plain-secrets.ts';

const lines: unknown[] = [];
let now: number;
let logins: Logins;
let alice: UserRecord;

beforeEach(async () => {
  lines.length = 0;
  now = 0;
  const logger = { ...silentLogger, warn: (...line: unknown[]) => void lines.push(line) };
  logins = new Logins({ secrets: plainSecrets, clock: { now: () => now }, logger });
  alice = { name: 'alice', password: await plainSecrets.hash('right') } as UserRecord;
});

async function tryLogin(password: string, name = 'alice', address = 'h:1'): Promise<void> {
  await logins.check({ name, password, address }, name === alice.name ? alice : undefined).catch(() => undefined);
}

const refused = (facts: object): unknown => ['login refused', facts];

it('a wrong password is logged with the user name, once per minute and host', async () => {
  for (let tries = 0; tries < 30; tries += 1) await tryLogin(`guess ${tries % 25}`);
  expect(lines).toEqual([refused({ user: 'alice', caller: 'h:1', reason: 'wrong password' })]);
  await tryLogin('guess', 'alice', 'other:1');
  expect(lines).toHaveLength(2);
  now = 60_000;
  await tryLogin('guess 1');
  expect(lines).toHaveLength(3);
});

it('a successful login logs no warning', async () => {
  await tryLogin('right');
  expect(lines).toEqual([]);
});

it('a failed login does not log an unknown user name, which could be a password', async () => {
  await tryLogin('alice', 'right');
  await tryLogin('alice', 'another');
  expect(lines).toEqual([refused({ caller: 'h:1', reason: 'no such user' })]);
});

it('a transient password hashing error fails only the current login attempt, and is not cached for the next', async () => {
  let calls = 0;
  const hash = (password: string) =>
    ++calls === 1 ? Promise.reject(new Error('no memory')) : plainSecrets.hash(password);
  logins = new Logins({ secrets: { ...plainSecrets, hash }, clock: { now: () => now }, logger: silentLogger });
  const login = () => logins.check({ name: 'bob', password: 'any', address: 'h:1' }, undefined);
  await expect(login()).rejects.toThrow('no memory');
  await expect(login()).rejects.toMatchObject({ code: 'AUTHENTICATION_FAILED' });
});

it('a login as a user without a password is logged with that reason', async () => {
  alice = { ...alice, password: '' };
  await tryLogin('any');
  expect(lines).toEqual([refused({ user: 'alice', caller: 'h:1', reason: 'the user has no password' })]);
});

describe('concurrent logins with the same password', () => {
  const loginFrom = (password: string, addresses: readonly string[]): Promise<string[]> =>
    Promise.all(
      addresses.map((address) =>
        logins.check({ name: 'alice', password, address }, alice).then(
          () => 'let in',
          (error: unknown) => (error as QuorateError).code,
        ),
      ),
    );

  it('share one hash verification, and are not rate-limited', async () => {
    let checks = 0;
    const matches = (password: string, hash: string): Promise<boolean> => {
      checks += 1;
      return plainSecrets.matches(password, hash);
    };
    logins = new Logins({ secrets: { ...plainSecrets, matches }, clock: { now: () => now }, logger: silentLogger });
    const clients = Array.from({ length: 1_500 }, (_, client) => `h:${client}`);
    expect(new Set(await loginFrom('right', clients))).toEqual(new Set(['let in']));
    expect(checks).toBe(1);
    // Retries of an old password count as one guess. Otherwise they would lock out the valid password.
    expect(new Set(await loginFrom('former', clients))).toEqual(new Set(['AUTHENTICATION_FAILED']));
    expect(checks).toBe(2);
  });

  it('fail only for the rate-limited host, even if its login arrives before those of other hosts', async () => {
    for (let guess = 0; guess < 20; guess += 1) await tryLogin(`guess ${guess}`, 'alice', 'guesser:1');
    expect(await loginFrom('right', ['guesser:1', 'h:1', 'h:2'])).toEqual(['TOO_MANY_REQUESTS', 'let in', 'let in']);
  });
});

it('at most two password hashes run concurrently, even if one is requested just as another finishes', async () => {
  const [first, others] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const started: string[] = [];
  const run = (name: string, until: Promise<void>): Promise<void> =>
    logins.run(() => {
      started.push(name);
      return until;
    });
  const runs = [run('first', first.promise), run('second', others.promise), run('queued', others.promise)];
  runs.push(first.promise.then(() => run('late', others.promise)));
  first.resolve();
  await new Promise((resolve) => setImmediate(resolve));
  expect(started).toEqual(['first', 'second', 'queued']);
  others.resolve();
  await Promise.all(runs);
  expect(started).toEqual(['first', 'second', 'queued', 'late']);
});

describe('a queued password check', () => {
  /** Queues a login for each password, while both hashing slots are busy. Returns the passwords that were hashed. */
  async function hashedOf(queued: readonly (readonly [password: string, leaves: boolean])[]): Promise<string[]> {
    const hashed: string[] = [];
    const matches = (password: string): Promise<boolean> => Promise.resolve(hashed.push(password) > 0);
    logins = new Logins({ secrets: { ...plainSecrets, matches }, clock: { now: () => now }, logger: silentLogger });
    const busy = Promise.withResolvers<void>();
    const slots = [logins.run(() => busy.promise), logins.run(() => busy.promise)];
    const checks = queued.map(([password, leaves]) =>
      logins.check({ name: 'alice', password, address: 'h:1', isGone: () => leaves && now > 0 }, alice),
    );
    now = 1;
    busy.resolve();
    await Promise.allSettled([...slots, ...checks]);
    return hashed;
  }

  it('is skipped if all of its clients have gone', async () => {
    expect(
      await hashedOf([
        ['a', true],
        ['a', true],
        ['b', false],
      ]),
    ).toEqual(['b']);
  });

  it('keeps its place for the retry of a client that has gone', async () => {
    expect(
      await hashedOf([
        ['a', true],
        ['b', false],
        ['c', false],
        ['a', false],
      ]),
    ).toEqual(['a', 'b', 'c']);
  });
});
