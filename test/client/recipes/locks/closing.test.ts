/** Tests closing a client while it holds locks. */
import { expect, it } from 'vitest';
import { pause } from '../../../../client/calls/waiting.js';
import type { Client, Term } from '../../../../client/index.js';
import { seededRandom } from '../../../../server/lib/random.js';
import { SdkCluster } from '../../sdk-cluster.js';

async function twoClients() {
  const cluster = new SdkCluster(1, { seed: 3 });
  await cluster.startAll();
  return { cluster, first: await cluster.connect(), second: await cluster.connect({ random: seededRandom(9) }) };
}

const untilStopped = (term: Term): Promise<unknown> =>
  new Promise((resolve) => term.signal.addEventListener('abort', resolve));

it('client.close keeps the lock and the client usable until a running callback returns', async () => {
  const { cluster, first, second } = await twoClients();
  const seen: string[] = [];
  const running = first.mutex('m').run(async (lock) => {
    await pause(cluster.clock, 3_000, undefined);
    seen.push(lock.state);
    await first.kv.put('k', 'v');
    seen.push('written');
  });
  await cluster.clock.advance(500);
  const closed = first.close();
  await cluster.run(second.mutex('m').acquire());
  seen.push('next');
  await cluster.run(Promise.all([running, closed]));
  expect(seen).toEqual(['held', 'written', 'next']);
});

const holds = {
  'a lock': (client: Client, name: string, body: () => Promise<void>) => client.mutex(name).run(body),
  'a term': (client: Client, name: string, body: () => Promise<void>) => client.election(name).lead(body),
};

it.each(Object.entries(holds))(
  'client.close waits for the callback of %s up to its timeout, and not for its own caller',
  async (_, hold) => {
    const { cluster, first, second } = await twoClients();
    const forever = (): Promise<void> => new Promise(() => undefined);
    hold(first, 'm', forever).catch(() => undefined);
    hold(second, 'n', () => second.close().then(forever)).catch(() => undefined);
    await cluster.clock.advance(500);
    const beganAt = cluster.clock.now();
    await cluster.run(second.close());
    expect(cluster.clock.now() - beganAt).toBeLessThan(500);
    await cluster.run(first.close({ timeout: 1_000 }));
    expect(cluster.clock.now() - beganAt).toBeLessThan(2_500);
  },
);

it('client.close applies its timeout only once while the cluster is unreachable', async () => {
  const { cluster, first } = await twoClients();
  void first
    .mutex('m')
    .run(() => new Promise(() => undefined))
    .catch(() => undefined);
  await cluster.clock.advance(500);
  cluster.network.refuse('m1:1');
  const beganAt = cluster.clock.now();
  await cluster.run(first.close({ timeout: 3_000 }));
  expect(cluster.clock.now() - beganAt).toBeLessThanOrEqual(4_000);
});

it('client.close also waits for queued lock callbacks that start while it is waiting', async () => {
  const { cluster, first, second } = await twoClients();
  const seen: string[] = [];
  const work = (name: string, ms: number) => async (): Promise<void> => {
    seen.push(`${name} begins`);
    await pause(cluster.clock, ms, undefined);
    seen.push(`${name} ends`);
  };
  const queue = first.mutex('m', { queue: true });
  const running = [
    first.mutex('n').run(work('other', 2_000)),
    queue.run(work('a', 1_000)),
    queue.run(work('b', 2_000)),
  ];
  await cluster.clock.advance(500);
  running.push(first.close());
  await cluster.clock.advance(1_000);
  running.push(second.mutex('m').run(work('c', 100)));
  await cluster.run(Promise.all(running));
  expect(seen.slice(-4)).toEqual(['other ends', 'b ends', 'c begins', 'c ends']);
});

it('client.close lets the callback of an election leader finish before the next leader starts', async () => {
  const { cluster, first, second } = await twoClients();
  const seen: string[] = [];
  const leading = first.election('e').lead(async (term) => {
    await untilStopped(term);
    await pause(cluster.clock, 1_000, undefined);
    await first.kv.put('k', 'the last write');
    seen.push(`ends its work, ${term.state}`);
  });
  const outcome = leading.catch((error: unknown) => error);
  await cluster.clock.advance(500);
  const next = second.election('e').lead(() => void seen.push('the next one leads'));
  await cluster.clock.advance(500);
  expect(seen).toEqual([]);
  await cluster.run(Promise.all([first.close(), next]));
  expect(seen).toEqual(['ends its work, held', 'the next one leads']);
  expect(await outcome).toMatchObject({ code: 'CLOSED' });
});

it('client.close releases the lock of a callback that throws during the close', async () => {
  const { cluster, first, second } = await twoClients();
  const failing = first.mutex('m').run(async () => {
    await pause(cluster.clock, 1_000, undefined);
    throw new Error('of the body');
  });
  const outcome = failing.catch((error: unknown) => error);
  await cluster.clock.advance(500);
  await cluster.run(first.close());
  expect(await outcome).toMatchObject({ message: 'of the body' });
  expect(await cluster.run(second.mutex('m').tryAcquire())).not.toBeNull();
});

it('client.close keeps the leadership of a slow callback that ends within the timeout', async () => {
  const { cluster, first, second } = await twoClients();
  const seen: string[] = [];
  const leading = first.election('e').lead(async (term) => {
    await untilStopped(term);
    await pause(cluster.clock, 7_000, undefined);
    seen.push(`ends its work, ${term.state}`);
  });
  const outcome = leading.catch((error: unknown) => error);
  await cluster.clock.advance(500);
  const next = second.election('e').lead(() => void seen.push('the next one leads'));
  await cluster.run(Promise.all([first.close({ timeout: 10_000 }), next]));
  expect(seen).toEqual(['ends its work, held', 'the next one leads']);
  expect(await outcome).toMatchObject({ code: 'CLOSED' });
});

it('election.lead rejects with TERM_OVERRUN if its callback outlasts the timeout of client.close', async () => {
  const { cluster, first } = await twoClients();
  const leading = first.election('e').lead(() => new Promise(() => undefined));
  const outcome = leading.catch((error: unknown) => error);
  await cluster.clock.advance(500);
  await cluster.run(first.close({ timeout: 1_000 }));
  expect(await cluster.run(outcome)).toMatchObject({ code: 'TERM_OVERRUN' });
});

it('election.lead starts no new term while the client is closing', async () => {
  const { cluster, first } = await twoClients();
  const seen: string[] = [];
  const led = (name: string, who: string, ms: number): Promise<unknown> =>
    first
      .election(name)
      .lead(async (term) => {
        seen.push(`${who} begins`);
        await untilStopped(term);
        await pause(cluster.clock, ms, undefined);
      })
      .catch((error: unknown) => error);
  const outcomes = [led('e', 'a', 1_000), led('f', 'other', 3_000)];
  await cluster.clock.advance(500);
  outcomes.push(led('e', 'b', 1_000));
  await cluster.clock.advance(500);
  await cluster.run(first.close());
  const closed = { code: 'CLOSED' };
  expect(await cluster.run(Promise.all(outcomes))).toMatchObject([closed, closed, closed]);
  expect(seen).toEqual(['a begins', 'other begins']);
});

it('client.close called from a lock callback still waits for the other callbacks', async () => {
  const { cluster, first, second } = await twoClients();
  const seen: string[] = [];
  const work = async (held: { readonly state: string }): Promise<void> => {
    await pause(cluster.clock, 2_000, undefined);
    seen.push(held.state);
  };
  const others = [first.mutex('m').run(work), second.election('e').lead(work)];
  await cluster.clock.advance(500);
  const closing = [first.mutex('n').run(() => first.close()), second.election('f').lead(() => second.close())];
  await cluster.run(Promise.allSettled([...others, ...closing]));
  expect(seen).toEqual(['held', 'held']);
});
