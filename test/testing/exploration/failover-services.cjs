/**
 * Eight small services that use only ordinary timers. Each has one typical failover bug, unless `isFixed`. The file is
 * CommonJS and gets the SDK as an argument, so that every test runner can load it with the sources or with the package.
 */
const assert = require('node:assert/strict');
const { setTimeout: sleep } = require('node:timers/promises');
const { promisify } = require('node:util');
const { numberAt, pause, retry } = require('./service-helpers.cjs');

const delay = promisify(setTimeout);

/** Spawns the instances, waits until each has finished once, ends the faults, and returns a client for the checks. */
async function runToEnd(cluster, names, main) {
  const finished = (name) =>
    new Promise((resolve) => cluster.spawn(name, (client) => main(client, name).then(resolve)));
  await Promise.all(names.map(finished));
  cluster.note('all instances have finished');
  await cluster.recover();
  return cluster.connect('checker');
}

module.exports = ({ add, cmp, put }) => [
  {
    name: 'a payment that is retried after a timeout',
    isShort: true,
    failure: 'charged twice',
    async scenario(cluster, isFixed) {
      const orders = ['o1', 'o2', 'o3'];
      const checker = await runToEnd(cluster, ['shop'], async (client) => {
        for (const order of orders) {
          if (await retry(() => client.kv.get(order))) continue;
          const conditions = isFixed ? [cmp(order).absent()] : [];
          const pay = () => client.txn().if(...conditions);
          await retry(() => pay().then(put(order, 'paid'), add('charges', 1)).commit());
        }
      });
      assert.equal(await numberAt(checker, 'charges'), orders.length, 'charged twice');
    },
  },
  {
    name: 'a transfer in two writes',
    isShort: true,
    failure: 'money is lost',
    async scenario(cluster, isFixed) {
      const setup = await cluster.connect('setup');
      await setup.kv.put('from', '100');
      await setup.close();
      const checker = await runToEnd(cluster, ['bank'], async (client) => {
        const once = (id, ...ops) =>
          retry(() =>
            client
              .txn()
              .if(cmp(id).absent())
              .then(put(id, ''), ...ops)
              .commit(),
          );
        for (const id of ['t1', 't2']) {
          if (isFixed) await once(id, add('from', -10), add('to', 10));
          else if (!(await retry(() => client.kv.get(id)))) {
            await once(id, add('from', -10));
            await delay(20);
            await once(`${id}/credit`, add('to', 10));
          }
        }
      });
      assert.equal((await numberAt(checker, 'from')) + (await numberAt(checker, 'to')), 100, 'money is lost');
    },
  },
  {
    name: 'a write to another database without the fencing token',
    isShort: true,
    failure: 'lost update',
    async scenario(cluster, isFixed) {
      const database = { stock: 0, token: 0 };
      const restock = async ({ token }) => {
        database.token = Math.max(database.token, token);
        const { stock } = database;
        await sleep(50);
        if (isFixed && token < database.token) return;
        assert.equal(database.stock, stock, 'lost update');
        database.stock = stock + 1;
      };
      await runToEnd(cluster, ['a', 'b'], (client) => retry(() => client.mutex('stock').run(restock)));
    },
  },
  {
    name: 'a booking that takes a timeout for a failure',
    isShort: true,
    failure: 'refused but booked',
    async scenario(cluster, isFixed) {
      const answers = new Map();
      const checker = await runToEnd(cluster, ['desk'], async (client) => {
        for (const seat of ['s1', 's2', 's3'].filter((one) => !answers.has(one))) {
          const book = () => client.kv.put(seat, 'booked', { signal: AbortSignal.timeout(500) });
          const refuse = () => 'refused';
          answers.set(seat, await (isFixed ? retry(book) : book()).then(() => 'booked', refuse));
        }
      });
      for (const [seat, answer] of answers)
        assert.equal((await checker.kv.get(seat))?.text() ?? 'refused', answer, 'refused but booked');
    },
  },
  {
    name: 'an interval that outlives its leadership',
    failure: 'two leaders',
    async scenario(cluster, isFixed) {
      let newestTerm = 0;
      const remind = (term) => {
        assert(term >= newestTerm, 'two leaders');
        newestTerm = term;
      };
      const lead = (term) => {
        const timer = setInterval(() => {
          if (isFixed && term.state !== 'held') return;
          remind(term.token);
        }, 500);
        return new Promise((resolve) => term.stopSignal.addEventListener('abort', resolve)).then(() => {
          if (isFixed) clearInterval(timer);
        });
      };
      for (const name of ['a', 'b']) cluster.spawn(name, (client) => client.election('reminders').lead(lead));
      await cluster.advance(30_000);
    },
  },
  {
    name: 'a lock that relies on an expiry date',
    failure: 'ran at the same time',
    async scenario(cluster, isFixed) {
      let counted = 0;
      const count = async (client) => {
        const held = await client.kv.get('lock');
        if (held && Number(held.text()) > Date.now()) return;
        const expected = held ? { modRevision: held.modRevision } : 'absent';
        const expiry = String(new Date().getTime() + 5_000);
        if (!(await client.kv.compareAndSwap('lock', expected, expiry)).ok) return;
        const before = await numberAt(client, 'count');
        await pause(1_000);
        const write = client.txn().if(...(isFixed ? [cmp('lock').value.equals(expiry)] : []));
        if (!(await write.then(put('count', String(before + 1)), put('lock', '0')).commit()).ok) return;
        counted += 1;
      };
      for (const name of ['a', 'b']) {
        cluster.spawn(name, async (client) => {
          for (;;) await retry(() => count(client)).then(() => pause(500 + Math.random() * 500));
        });
      }
      await cluster.advance(30_000);
      await cluster.recover();
      const atLeast = counted;
      assert((await numberAt(await cluster.connect('checker'), 'count')) >= atLeast, 'two jobs ran at the same time');
    },
  },
  {
    name: 'a polling loop that ends at its first error',
    failure: 'stale flag',
    async scenario(cluster, isFixed) {
      let cached;
      cluster.spawn('web', (client) => {
        const poll = async () => {
          const startedAt = performance.now();
          const again = () => setTimeout(() => void poll(), 1_000 - (performance.now() - startedAt));
          try {
            cached = (await client.kv.get('flag'))?.text();
            again();
          } catch {
            if (isFixed) again();
          }
        };
        return poll();
      });
      await cluster.advance(20_000);
      await cluster.recover();
      await (await cluster.connect('admin')).kv.put('flag', 'on');
      await cluster.advance(8_000);
      assert.equal(cached, 'on', 'stale flag');
    },
  },
  {
    name: 'a registration that is not repeated after its lease expired',
    failure: 'not registered',
    async scenario(cluster, isFixed) {
      cluster.spawn('api', async (client) => {
        const register = async () => {
          const lease = await client.lease.grant({ ttl: 5_000 });
          await client.kv.put('instances/api', new Date().toISOString(), { lease });
          return lease;
        };
        let lease = await retry(register);
        if (!isFixed) return;
        for await (const _ of require('node:timers/promises').setInterval(1_000))
          if (lease.signal.aborted) lease = await retry(register);
      });
      await cluster.advance(20_000);
      await cluster.recover();
      await cluster.advance(10_000);
      assert(await (await cluster.connect('checker')).kv.get('instances/api'), 'a running instance is not registered');
    },
  },
];
