/** Tests that `trackCalls` does not replace, copy or call the objects of the application. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { explore, trackCalls } from '../../../testing/index.ts';
import { startCluster } from '../../client/fixture.ts';
import { finish, OPTIONS } from '../instance-fixture.ts';

type Listener = (...args: unknown[]) => unknown;

class Row {
  id = 1;
}
class Invoice extends Row {
  total() {
    return 7;
  }
}
class Seat {
  releases = 0;
  async release() {
    this.releases += 1;
  }
}
class Topic {
  readonly listeners = new Set<Listener>();
  join(listener: Listener) {
    this.listeners.add(listener);
  }
  async joinAsync(listener: Listener) {
    this.join(listener);
  }
  leave(listener: Listener) {
    return this.listeners.delete(listener);
  }
  send(event: unknown) {
    return [...this.listeners].map((listener) => listener(event));
  }
}

async function tracked<Dependency extends object>(real: Dependency) {
  const cluster = await startCluster(OPTIONS);
  return { cluster, real, fake: trackCalls(cluster, real) };
}

describe('a callback of a tracked call', () => {
  it('receives an object that the application has passed in, which a kill does not release', async () => {
    const { cluster, fake } = await tracked({
      first: (seats: Seat[], done: Listener) => void setImmediate(done, null, seats[0]),
    });
    const seat = new Seat();
    const result = await finish(cluster, 'a', () => new Promise((done) => fake.first([seat], (_, one) => done(one))));
    cluster.kill('a');
    expect([result === seat, seat.releases]).toEqual([true, 0]);
  });

  it('receives the data of a fake unwrapped', async () => {
    const [row, invoice] = [new Row(), new Invoice()];
    const { cluster, fake } = await tracked({
      visit: (visitor: Listener) => visitor(invoice),
      scan: (visitor: Listener) => sleep(1, row).then(visitor),
    });
    const main = async () => [fake.visit((one) => one === invoice), await fake.scan((one) => one === row)];
    expect(await finish(cluster, 'a', main)).toEqual([true, true]);
  });

  it('receives the transaction of an async method as a tracked object', async () => {
    const transaction = new Invoice();
    const { cluster, fake } = await tracked({ within: async (work: Listener) => work(transaction) });
    expect(await finish(cluster, 'a', () => fake.within((one) => one === transaction))).toBe(false);
  });

  it('is not rejected by a kill if the dependency does not await it', async () => {
    const { cluster, fake } = await tracked({ map: (visitor: Listener) => [visitor()] });
    const errors: unknown[] = [];
    cluster.spawn('a', () => Promise.all(fake.map(() => sleep(60_000))).catch((error) => errors.push(error)));
    await cluster.advance(500);
    cluster.kill('a');
    await cluster.advance(500);
    expect(errors).toEqual([]);
  });

  it('can return an object that the test tracks later', async () => {
    const { cluster, fake } = await tracked({ within: async (work: Listener) => work() });
    const seat = new Seat();
    await finish(cluster, 'a', () => fake.within(async () => seat));
    expect(trackCalls(cluster, seat) === seat).toBe(false);
  });
});

describe('a listener of a tracked dependency', () => {
  it('receives its first event synchronously', async () => {
    const { cluster, fake } = await tracked(new Topic());
    const seat = new Seat();
    expect(await finish(cluster, 'a', () => (fake.join((one) => one === seat), fake.send(seat)))).toEqual([true]);
  });

  it('receives only a message with async methods as a tracked object', async () => {
    const { cluster, real, fake } = await tracked(new Topic());
    const events: unknown[] = [new Invoice(), new Seat()];
    await finish(cluster, 'a', () => fake.joinAsync((event) => events.includes(event)));
    expect(events.flatMap((event) => real.send(event))).toEqual([true, false]);
  });

  it.each(['join', 'joinAsync'] as const)('can be removed right after %s', async (method) => {
    const { cluster, fake } = await tracked(new Topic());
    const listener = () => undefined;
    expect(await finish(cluster, 'a', () => (void fake[method](listener), fake.leave(listener)))).toBe(true);
  });

  it('can be removed by the scenario', async () => {
    const { cluster, fake } = await tracked(new Topic());
    const listener = () => undefined;
    await finish(cluster, 'a', () => fake.joinAsync(listener));
    expect(fake.leave(listener)).toBe(true);
  });

  it('causes no warning because it has two parameters', { tags: 'expensive' }, async () => {
    const { warnings } = await explore({ ...OPTIONS, seeds: 1, faults: [] }, async (cluster) => {
      const route = trackCalls(cluster, (_handler: Listener) => ({ id: 1 }));
      await finish(cluster, 'a', () => route((_request, _response) => undefined));
      await cluster.advance(100);
    });
    expect(warnings).toEqual([]);
  });
});

describe('a tracked dependency', () => {
  it('receives constructors, and arguments with cycles or earlier results, unchanged', async () => {
    const saved: unknown[] = [];
    const { cluster, fake } = await tracked({
      load: async () => new Invoice(),
      save: (one: unknown) => saved.push(one),
    });
    const invoice = await cluster.advanceUntil(fake.load());
    const graph: unknown[] = [];
    graph.push(graph, graph);
    const values = [{ invoice }, { fake }, graph, Number];
    for (const value of values) fake.save(value);
    expect(values.map((value) => saved.includes(value))).toEqual([true, true, true, true]);
  });

  it('has only its open transactions rolled back at a kill', async () => {
    const undone: string[] = [];
    const { cluster, fake } = await tracked({
      migrate: async () => ({ commit: 'f00d', rollback: () => undone.push('migration') }),
      begin: async (name: string) => ({ commit() {}, rollback: () => undone.push(name) }),
      commit(_transaction: object) {},
    });
    await finish(cluster, 'a', async () => {
      await fake.migrate();
      (await fake.begin('committed')).commit();
      fake.commit(await fake.begin('committed by the database'));
      await fake.begin('open');
    });
    cluster.kill('a');
    expect(undone).toEqual(['open']);
  });

  it('is closed at a kill after a call of its method commit', async () => {
    const cluster = await startCluster(OPTIONS);
    let closes = 0;
    await finish(cluster, 'a', () => trackCalls(cluster, { commit() {} }, { close: () => (closes += 1) }).commit());
    cluster.kill('a');
    expect(closes).toBe(1);
  });
});
