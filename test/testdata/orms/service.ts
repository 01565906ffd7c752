/** `service.ts LIBRARY ENDPOINT TTL` runs each action that its parent process sends, and responds with the outcome. */
import { setTimeout as delay } from 'node:timers/promises';
import { inspect } from 'node:util';
import { connect, isLockLost } from 'quorate';
import { fenced, fenceStatus } from 'quorate/fence';
import { libraries } from './libraries.ts';

const DEFAULT_POOL_SIZE = 10;
const [name, endpoint] = process.argv.slice(2);
const ttl = Number(process.argv[4]);
const { db, migrate, transaction, nestingMethod = '', claim, add } = await libraries[name]();
const client = await connect(endpoint, { timeout: 60_000 });

const claimed = (token: number, body: (tx: unknown) => PromiseLike<unknown>) =>
  transaction(async (tx) => {
    await claim(tx, 'account/1', token, ttl);
    await body(tx);
  });
const deposit = (token: number) => claimed(token, (tx) => add(tx, 1, 10));
const locked = (body: (token: number) => Promise<unknown>) =>
  client.locks.request('account/1', { ttl }, (lock) => body(lock.token));
const freeze = () => process.kill(process.pid, 'SIGSTOP');

const actions: Record<string, (token: number) => PromiseLike<unknown>> = {
  migrate,
  deposit,
  lockAndDeposit: () => locked(deposit),
  omitClaim: () => transaction(async (tx) => add(tx, 1, 10)),
  useSecondConnection: (token) => claimed(token, () => add(db, 1, 10)),
  // Account 2 has a valid claim, so the guard alone would accept its writes.
  swallowErrors: (token) =>
    transaction(async (tx) => {
      await claim(tx, 'account/2', token, ttl);
      await add(tx, 2, 10);
      await claim(tx, 'account/1', token, ttl).then(undefined, () => undefined);
      await add(tx, 2, 10).then(undefined, () => undefined);
    }),
  swallowNestedError: (token) =>
    transaction(async (tx) => {
      const outer = tx as Record<string, typeof transaction>;
      await outer[nestingMethod](async (inner) => claim(inner, 'account/1', token, ttl)).catch(() => undefined);
      await add(tx, 1, 10);
    }),
  transfer: () =>
    client.multiLock(['account/1', 'account/2']).run(({ token }) =>
      claimed(token, async (tx) => {
        await claim(tx, 'account/2', token, ttl);
        await add(tx, 1, -10);
        await add(tx, 2, 10);
      }),
    ),
  callFenced: (token) => fenced(db as never, { name: 'account/1', grant: { token, assertHeld() {} } }, async () => {}),
  freezeBeforeClaim: () =>
    locked((token) => {
      freeze();
      return deposit(token);
    }),
  freezeBeforeCommit: () =>
    locked((token) =>
      claimed(token, async (tx) => {
        await add(tx, 1, 1_000);
        freeze();
      }),
    ),
  async freezeBeforeWrite() {
    const write = async (tx: unknown) => {
      freeze();
      await delay(100); // lets the driver read the end of its session
      // Fills the pool with new sessions, which `tx` must not use.
      await Promise.all(Array.from({ length: DEFAULT_POOL_SIZE }, () => add(db, 2, 0)));
      await add(tx, 1, 1_000);
    };
    // postgres.js rejects the transaction while its body is still running.
    let body: Promise<void> | undefined;
    await locked((token) => claimed(token, (tx) => (body = write(tx)))).finally(() => Promise.allSettled([body]));
  },
};

process.on('message', async ({ action, token }: { action: string; token: number }) => {
  const run = actions[action].bind(undefined, token);
  try {
    await run();
    process.send?.('resolved');
  } catch (error) {
    process.send?.({ isLockLost: isLockLost(error), status: fenceStatus(error), error: inspect(error, { depth: 5 }) });
  }
});
process.send?.('ready');
