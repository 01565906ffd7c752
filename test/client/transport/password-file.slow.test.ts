import { rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Credentials, connect, createAdmin } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { enableAuth, fileWith, ROOT } from '../auth-fixture.ts';
import { aborted, errorOf, startCluster } from '../fixture.ts';

const NUMBERS = { value: z.number() };

/** A test cluster passes `auth` to `connect`, but its released type has no `passwordFile`. */
const shopWith = (passwordFile: string): Credentials => ({ user: 'shop', passwordFile }) as unknown as Credentials;

/** Starts an application with each kind of background work. */
async function start() {
  const cluster = await startCluster();
  const root = await cluster.connect('root', ROOT);
  await cluster.advanceUntil(enableAuth(root));
  const passwordFile = fileWith('shop\n');
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (text: string) => warnings.push(text) };
  const app = await cluster.connect('app', { namespace: 'app/', auth: shopWith(passwordFile), logger });
  const locks = [await app.mutex('m').acquire(), await app.mutex('n').acquire({ releaseOnDisconnect: true })];
  const blocker = await root.mutex('busy').acquire();
  const mirror = await app.mirror('k', NUMBERS);
  await app.registry('api').register({ address: 'a:1' });
  const seen = new Set<string>();
  let partitions = 0;
  await app.cron('c', { rule: '*/5 * * * * *', timezone: 'UTC' }, () => void seen.add('cron'));
  const errors: unknown[] = [];
  for (const work of [
    app.mutex('busy').run(() => seen.add('waiter')),
    app.queue('q', NUMBERS).process(() => void seen.add('queue')),
    app.feed('f', { prefix: 'k' }).consume(({ kind }) => {
      if (kind === 'events') seen.add('feed');
    }),
    app.partitions('p', { count: 1 }).run(async ({ signal }) => {
      partitions += 1;
      await aborted(signal);
      partitions -= 1;
    }),
    (async () => {
      for await (const _ of app.election('e').observe()) seen.add('observer');
    })(),
  ])
    work.catch((error: unknown) => errors.push(error));
  await cluster.advance(4_000);

  async function expectWorking(): Promise<void> {
    seen.clear();
    root
      .election('e')
      .lead(({ stopSignal }) => aborted(stopSignal))
      .catch(() => undefined);
    await Promise.all([root.kv.put('k', '1'), root.queue('q', NUMBERS).add(1), blocker.release()]);
    await cluster.advance(12_000);
    expect(errors).toEqual([]);
    expect([...seen].sort()).toEqual(['cron', 'feed', 'observer', 'queue', 'waiter']);
    expect([mirror.size, partitions, (await root.registry('api').pick())?.address]).toEqual([1, 1, 'a:1']);
  }
  const setPassword = (password: string): Promise<void> => root.admin.users.changePassword('shop', password);
  const lockStates = (): string[] => locks.map(({ state }) => state);
  return { cluster, app, passwordFile, warnings, expectWorking, setPassword, lockStates };
}

describe('a client with a password file', () => {
  it('keeps its locks if the file changes first, even if it must log in before the cluster changes', async () => {
    const { cluster, passwordFile, expectWorking, setPassword, lockStates } = await start();
    for (const [old, next] of [
      ['shop', 'second'],
      ['second', 'third'],
    ] as const) {
      writeFileSync(passwordFile, next);
      // Setting the same password invalidates the token.
      await setPassword(old);
      await cluster.advance(12_000);
      await setPassword(next);
      await cluster.advance(4_000);
    }
    await expectWorking();
    expect(lockStates()).toEqual(['held', 'held']);
  });

  it('resumes its background work if the file changes a minute after the cluster', async () => {
    const { cluster, app, passwordFile, warnings, expectWorking, setPassword } = await start();
    await setPassword('second');
    expect(await errorOf(cluster, app.kv.get('a'))).toMatchObject({
      retryable: true,
      message: expect.stringContaining(passwordFile),
    });
    await cluster.advance(54_000);
    writeFileSync(passwordFile, 'second');
    await expectWorking();
    expect(warnings.filter((text) => text.startsWith('cannot log in'))).toHaveLength(1);
  });

  it.each([
    ['deleted', (path: string) => rmSync(path)],
    ['empty', (path: string) => writeFileSync(path, '')],
  ])('logs in with the last password if the file is %s', async (_, damage) => {
    const { cluster, app, passwordFile, warnings, setPassword } = await start();
    damage(passwordFile);
    await setPassword('shop');
    await cluster.advanceUntil(app.kv.put('a', '1'));
    expect(warnings.join()).toContain(passwordFile);
  });

  it('fails its waiting work once the same password has been rejected for five minutes', {
    tags: 'expensive',
  }, async () => {
    const { cluster, app, setPassword } = await start();
    await setPassword('second');
    const startedAt = cluster.now;
    const failed = app
      .mutex('free')
      .acquire()
      .catch((error: unknown) => error);
    expect(await cluster.advanceUntil(failed, { timeLimit: 320_000 })).toMatchObject({ code: 'AUTHENTICATION_FAILED' });
    expect(cluster.now - startedAt).toBeGreaterThan(299_000);
  });

  it('fails at once if its first login is rejected', async () => {
    const { cluster } = await start();
    const connecting = cluster.connect('late', { auth: shopWith(fileWith('wrong')) });
    expect(await errorOf(cluster, connecting)).toMatchObject({ code: 'AUTHENTICATION_FAILED', retryable: false });
  });
});

describe('auth.passwordFile', () => {
  const transport = { connect: () => expect.unreachable('no connection is needed') };

  it.each<[string, () => unknown]>([
    ['ENOENT', () => `${fileWith('')}.missing`],
    ['EISDIR', () => dirname(fileWith(''))],
    ['the limit is 65536', () => fileWith('x'.repeat(65_537))],
    ['must be a path', () => 0],
  ])('is rejected with the reason "%s"', async (reason, path) => {
    const options = { transport, auth: { user: 'u', passwordFile: path() as string } };
    const error = { code: 'INVALID_ARGUMENT', message: expect.stringContaining(reason) };
    await expect(connect('a:1', options)).rejects.toMatchObject(error);
  });

  it('is refused beside auth.password', () => {
    const auth = { user: 'u', password: 'p', passwordFile: 'missing' };
    expect(() => createAdmin('a:1', { transport, auth })).toThrow(
      'auth.password and auth.passwordFile exclude each other',
    );
  });
});
