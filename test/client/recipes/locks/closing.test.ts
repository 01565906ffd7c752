/** Tests closing a client while it holds locks. */
import { expect, it } from 'vitest';
import type { Client, Term } from '../../../../client/index.ts';
import { aborted, startWithClients } from '../../fixture.ts';

const untilStopped = (term: Term): Promise<unknown> =>
  new Promise((resolve) => term.signal.addEventListener('abort', resolve));

it('client.close keeps the lock and the client usable until a running callback returns', async () => {
  const { cluster, client, other, sleep } = await startWithClients();
  const seen: string[] = [];
  const running = client.mutex('m').run(async (lock) => {
    await sleep(3_000);
    seen.push(lock.state);
    await client.kv.put('k', 'v');
    seen.push('written');
  });
  await cluster.advance(500);
  const closed = client.close();
  await cluster.advanceUntil(other.mutex('m').acquire());
  seen.push('next');
  await cluster.advanceUntil(Promise.all([running, closed]));
  expect(seen).toEqual(['held', 'written', 'next']);
});

const holds = {
  'a lock': (client: Client, name: string, body: () => Promise<void>) => client.mutex(name).run(body),
  'a term': (client: Client, name: string, body: () => Promise<void>) => client.election(name).lead(body),
};

it.each(Object.entries(holds))('client.close waits up to its timeout for a callback of %s', async (_, hold) => {
  const { cluster, client } = await startWithClients();
  hold(client, 'm', () => new Promise(() => undefined)).catch(() => undefined);
  await cluster.advance(500);
  const beganAt = cluster.now;
  await cluster.advanceUntil(client.close({ timeout: 1_000 }));
  expect(Math.round((cluster.now - beganAt) / 500)).toBe(2);
});

it.each(Object.entries(holds))('client.close drains a callback of %s that does not await it', async (_, hold) => {
  const { cluster, client, other, sleep } = await startWithClients();
  const seen: string[] = [];
  const note = (text: string) => async (): Promise<void> =>
    void seen.push(`${Math.floor(cluster.now / 1_000)} ${text}`);
  const holding = hold(client, 'm', async () => {
    await sleep(100);
    void client.close();
    await sleep(3_000).then(note('finished'));
  });
  holding.catch(() => undefined);
  await cluster.advance(50);
  await cluster.advanceUntil(hold(other, 'm', note('next')));
  expect(seen).toEqual(['3 finished', '3 next']);
});

it('a leader that is stopped by its signal in an outage, and then closes its client, needs less than 9 s', async () => {
  const { cluster, client } = await startWithClients();
  const stop = new AbortController();
  const leading = client.election('e').lead((term) => aborted(term.stopSignal), { signal: stop.signal });
  await cluster.advance(500);
  cluster.pause(cluster.leader);
  const beganAt = cluster.now;
  stop.abort();
  await cluster.advanceUntil(leading.then(() => client.close()));
  expect(cluster.now - beganAt).toBeLessThan(9_000);
});

it('client.close takes about one timeout in total if a lock callback hangs and the cluster is down', async () => {
  const { cluster, client } = await startWithClients();
  void client
    .mutex('m')
    .run(() => new Promise(() => undefined))
    .catch(() => undefined);
  await cluster.advance(500);
  await cluster.leader.crash();
  const beganAt = cluster.now;
  await cluster.advanceUntil(client.close({ timeout: 3_000 }));
  expect(cluster.now - beganAt).toBeLessThanOrEqual(4_000);
});

it('client.close rejects the calls in the queue of a mutex instead of starting their callbacks', async () => {
  const { cluster, other, sleep } = await startWithClients();
  const client = await cluster.connect('own', { namespace: 'app/', waitForOwnLocks: true });
  const seen: string[] = [];
  const work = (name: string, ms: number) => async (): Promise<void> => {
    seen.push(`${name} begins`);
    await sleep(ms);
    seen.push(`${name} ends`);
  };
  const queue = client.mutex('m', { keepFor: 1 });
  const running = [
    client.mutex('n').run(work('other', 2_000)),
    queue.run(work('a', 1_000)),
    queue.run(work('b', 2_000)).catch(({ code, outcome }) => void seen.push(`b ${code} ${outcome}`)),
  ];
  await cluster.advance(500);
  running.push(client.close());
  await cluster.advance(1_000);
  running.push(other.mutex('m').run(work('c', 100)));
  await cluster.advanceUntil(Promise.all(running));
  expect(seen.slice(2)).toEqual(['b CLOSED notApplied', 'a ends', 'c begins', 'c ends', 'other ends']);
});

it('client.close lets the callback of an election leader finish before the next leader starts', async () => {
  const { cluster, client, other, sleep } = await startWithClients();
  const seen: string[] = [];
  const leading = client.election('e').lead(async (term) => {
    await untilStopped(term);
    await sleep(1_000);
    await client.kv.put('k', 'the last write');
    seen.push(`ends its work, ${term.state}`);
  });
  const outcome = leading.catch((error: unknown) => error);
  await cluster.advance(500);
  const next = other.election('e').lead(() => void seen.push('the next one leads'));
  await cluster.advance(500);
  expect(seen).toEqual([]);
  await cluster.advanceUntil(Promise.all([client.close(), next]));
  expect(seen).toEqual(['ends its work, held', 'the next one leads']);
  expect(await outcome).toMatchObject({ code: 'CLOSED' });
});

it('client.close releases the lock of a callback that throws during the close', async () => {
  const { cluster, client, other, sleep } = await startWithClients();
  const failing = client.mutex('m').run(async () => {
    await sleep(1_000);
    throw new Error('of the body');
  });
  const outcome = failing.catch((error: unknown) => error);
  await cluster.advance(500);
  await cluster.advanceUntil(client.close());
  expect(await outcome).toMatchObject({ message: 'of the body' });
  expect(await other.mutex('m').tryAcquire()).not.toBeNull();
});

it('client.close does not resign an election while the leader callback runs within the close timeout', async () => {
  const { cluster, client, other, sleep } = await startWithClients();
  const seen: string[] = [];
  const leading = client.election('e').lead(async (term) => {
    await untilStopped(term);
    await sleep(7_000);
    seen.push(`ends its work, ${term.state}`);
  });
  const outcome = leading.catch((error: unknown) => error);
  await cluster.advance(500);
  const next = other.election('e').lead(() => void seen.push('the next one leads'));
  await cluster.advanceUntil(Promise.all([client.close({ timeout: 10_000 }), next]));
  expect(seen).toEqual(['ends its work, held', 'the next one leads']);
  expect(await outcome).toMatchObject({ code: 'CLOSED' });
});

it('election.lead rejects with TERM_OVERRUN if its callback outlasts the timeout of client.close', async () => {
  const { cluster, client } = await startWithClients();
  const leading = client.election('e').lead(() => new Promise(() => undefined));
  const outcome = leading.catch((error: unknown) => error);
  await cluster.advance(500);
  await cluster.advanceUntil(client.close({ timeout: 1_000 }));
  expect(await cluster.advanceUntil(outcome)).toMatchObject({ code: 'TERM_OVERRUN' });
});

it('election.lead starts no new term while the client is closing', async () => {
  const { cluster, client, sleep } = await startWithClients();
  const seen: string[] = [];
  const led = (name: string, who: string, ms: number): Promise<unknown> =>
    client
      .election(name)
      .lead(async (term) => {
        seen.push(`${who} begins`);
        await untilStopped(term);
        await sleep(ms);
      })
      .catch((error: unknown) => error);
  const outcomes = [led('e', 'a', 1_000), led('f', 'other', 3_000)];
  await cluster.advance(500);
  outcomes.push(led('e', 'b', 1_000));
  await cluster.advance(500);
  await cluster.advanceUntil(client.close());
  const closed = { code: 'CLOSED' };
  expect(await cluster.advanceUntil(Promise.all(outcomes))).toMatchObject([closed, closed, closed]);
  expect(seen).toEqual(['a begins', 'other begins']);
});

it('client.close called from a lock callback still waits for the other callbacks', async () => {
  const { cluster, client, other, sleep } = await startWithClients();
  const seen: string[] = [];
  const work = async (held: { readonly state: string }): Promise<void> => {
    await sleep(2_000);
    seen.push(held.state);
  };
  const others = [client.mutex('m').run(work), other.election('e').lead(work)];
  await cluster.advance(500);
  const closing = [client.mutex('n').run(() => client.close()), other.election('f').lead(() => other.close())];
  await cluster.advanceUntil(Promise.allSettled([...others, ...closing]));
  expect(seen).toEqual(['held', 'held']);
});
