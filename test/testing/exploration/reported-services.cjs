/**
 * Eight small services with in-memory fakes of their databases. Each has one failover bug from a public report, unless
 * `isFixed`. The export has the format of failover-services.cjs.
 */
const assert = require('node:assert/strict');
const { numberAt, pause, retry, runInstances } = require('./service-helpers.cjs');

const wrapMethods = (methods, send) =>
  Object.fromEntries(Object.entries(methods).map(([name, method]) => [name, (...args) => send(() => method(...args))]));

/** Returns a fake remote API. Each method runs atomically, and its request and its response take 5 ms each. */
const remote = (methods) =>
  wrapMethods(methods, async (execute) => {
    await pause(5);
    const result = execute();
    await pause(5);
    return result;
  });

/** Like `remote`, but each call is real I/O that `process` tracks. */
const tracked = (process, methods) =>
  wrapMethods(methods, (execute) => process.track(() => new Promise((resolve) => setImmediate(resolve)).then(execute)));

const anyValue = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };

module.exports = ({ cmp, put }) => [
  // Source: arc42, on the dual-write problem, https://quality.arc42.org/approaches/transactional-outbox
  {
    name: 'a signup that publishes its event after the commit',
    isShort: true,
    failure: 'event was never published',
    async scenario(cluster, isFixed) {
      const names = ['ada', 'bob', 'cy'];
      const users = new Set();
      const outbox = new Set();
      const topic = new Set();
      const signup = async (_client, process) => {
        const broker = tracked(process, { publish: (user) => topic.add(user) });
        const db = tracked(process, {
          insertUser(user, { withOutboxRow }) {
            if (users.has(user)) return false;
            users.add(user);
            if (withOutboxRow) outbox.add(user);
            return true;
          },
          readOutbox: () => [...outbox],
          deleteOutboxRow: (user) => outbox.delete(user),
        });
        for (const user of names) {
          const isNew = await db.insertUser(user, { withOutboxRow: isFixed });
          if (isFixed) {
            for (const unsent of await db.readOutbox()) {
              await broker.publish(unsent);
              await db.deleteOutboxRow(unsent);
            }
          } else if (isNew) await broker.publish(user);
        }
      };
      await runInstances(cluster, { signup });
      assert.equal(topic.size, names.length, 'an event was never published');
    },
  },
  // Source: the "stale set" of look-aside caches, https://hoangdinhquang.me/cache-is-evil/
  {
    name: 'a cache fill that overwrites an invalidation',
    failure: 'old price stays cached',
    async scenario(cluster, isFixed) {
      const row = { price: 10 };
      const entry = { price: undefined, generation: 0 };
      const db = remote({
        readPrice: () => row.price,
        raisePrice(price) {
          row.price = Math.max(row.price, price);
        },
      });
      const cache = remote({
        get: () => ({ ...entry }),
        set(price, ifGeneration = entry.generation) {
          if (ifGeneration === entry.generation) entry.price = price;
        },
        invalidate() {
          entry.price = undefined;
          entry.generation += 1;
        },
      });
      await runInstances(cluster, {
        async web() {
          for (let request = 0; request < 12; request += 1) {
            const { price, generation } = await cache.get();
            if (price === undefined) await cache.set(await db.readPrice(), isFixed ? generation : undefined);
            await pause(150);
          }
        },
        async admin() {
          for (const price of [11, 12, 13]) {
            await pause(500);
            await db.raisePrice(price);
            await cache.invalidate();
          }
        },
      });
      assert.equal(entry.price ?? row.price, row.price, 'an old price stays cached');
    },
  },
  // Source: Powertools for AWS Lambda, https://github.com/aws-powertools/powertools-lambda-python/issues/1038
  {
    name: 'an idempotency record that stays in progress',
    isShort: true,
    failure: 'every retry was rejected',
    async scenario(cluster, isFixed) {
      const accounts = ['a1', 'a2', 'a3'];
      const records = new Map();
      const activated = new Set();
      const webhooks = async (_client, process) => {
        const db = tracked(process, {
          claim(key, ttl) {
            const record = records.get(key);
            if (record && record.expiresAt > cluster.now) return record.status;
            records.set(key, { status: 'in progress', expiresAt: cluster.now + ttl });
            return 'claimed';
          },
          complete: (key) => records.set(key, { status: 'completed', expiresAt: Infinity }),
          activate: (account) => activated.add(account),
        });
        const handle = async (account) => {
          const status = await db.claim(account, isFixed ? 3_000 : Infinity);
          if (status !== 'claimed') return status === 'completed' ? 200 : 409;
          await db.activate(account);
          await db.complete(account);
          return 200;
        };
        for (const account of accounts)
          for (let attempt = 0; attempt < 6 && (await handle(account)) !== 200; attempt += 1) await pause(1_000);
      };
      await runInstances(cluster, { webhooks });
      assert.equal(activated.size, accounts.length, 'every retry was rejected');
    },
  },
  // Source: sarama-cluster, https://github.com/bsm/sarama-cluster/issues/148
  {
    name: 'a checkpoint that overtakes a slow message',
    isShort: true,
    failure: 'message was skipped',
    async scenario(cluster, isFixed) {
      const messages = [20, 90, 40, 30, 50, 70].map((parseMs, offset) => ({ parseMs, offset }));
      const indexed = new Set();
      const broker = remote({ fetch: (offset) => messages.slice(offset, offset + 3) });
      const search = remote({ index: (offset) => indexed.add(offset) });
      const indexer = async (client) => {
        const checkpoint = (offset) => retry(() => client.kv.put('offset', String(offset)));
        const handle = async ({ parseMs, offset }) => {
          await pause(parseMs);
          await search.index(offset);
          if (!isFixed) await checkpoint(offset + 1);
        };
        let next = await retry(() => numberAt(client, 'offset'));
        for (let batch = await broker.fetch(next); batch.length > 0; batch = await broker.fetch(next)) {
          await Promise.all(batch.map(handle));
          next += batch.length;
          if (isFixed) await checkpoint(next);
        }
      };
      await runInstances(cluster, { indexer });
      assert.equal(indexed.size, messages.length, 'a message was skipped');
    },
  },
  // Source: Marathon, https://github.com/d2iq-archive/marathon/issues/1063
  {
    name: 'a standby that loads its state before it is elected',
    isShort: true,
    failure: 'tasks are orphaned',
    async scenario(cluster, isFixed) {
      const owners = new Map();
      const agents = remote({
        pendingTasks: () => ['web', 'api', 'mail', 'cron'].filter((task) => !owners.has(task)),
        launch: (task, schedulerId) => owners.set(task, owners.get(task) ?? schedulerId),
      });
      const scheduler = async (client) => {
        const loadId = async () => (await client.kv.get('scheduler-id'))?.text();
        let cachedId = await retry(loadId);
        const lead = async (term) => {
          let id = isFixed ? await loadId() : cachedId;
          for (const task of await agents.pendingTasks()) {
            if (id === undefined) {
              id = `scheduler-${term.token}`;
              await client.txn().require(term).then(put('scheduler-id', id)).commit();
              cachedId = id;
            }
            await agents.launch(task, id);
            await pause(50);
          }
        };
        await retry(() => client.election('scheduler').lead(lead));
      };
      await runInstances(cluster, { a: scheduler, b: scheduler });
      assert.equal(new Set(owners.values()).size, 1, 'tasks are orphaned under an old scheduler ID');
    },
  },
  // Source: ClickHouse, on Iceberg commits, https://github.com/ClickHouse/ClickHouse/issues/112081
  {
    name: 'a retried commit that conflicts with itself',
    isShort: true,
    failure: 'committed file was deleted',
    async scenario(cluster, isFixed) {
      const objects = new Set();
      let uploads = 0;
      const bucket = remote({
        upload() {
          uploads += 1;
          objects.add(uploads);
          return uploads;
        },
        delete: (file) => objects.delete(file),
      });
      const readTable = async (client) => {
        const entry = await retry(() => client.kv.get('table'));
        return { files: entry?.json() ?? [], version: entry ? { modRevision: entry.modRevision } : 'absent' };
      };
      const writer = async (client) => {
        for (;;) {
          const { files, version } = await readTable(client);
          if (files.length >= 4) return;
          const file = await bucket.upload();
          const { ok } = await retry(() =>
            client.kv.compareAndSwap('table', version, JSON.stringify([...files, file])),
          );
          const isCommitted = ok || (isFixed && (await readTable(client)).files.includes(file));
          if (!isCommitted) await bucket.delete(file);
        }
      };
      await runInstances(cluster, { a: writer, b: writer });
      const table = await (await cluster.connect('checker')).kv.get('table');
      for (const file of table.json()) assert(objects.has(file), 'a committed file was deleted');
    },
  },
  // Source: ePHPm, on releasing a SETNX lock, https://github.com/ephpm/ephpm/pull/501
  {
    name: 'an unlock that does not check the owner',
    failure: 'released the lock of another worker',
    async scenario(cluster, isFixed) {
      let lock;
      let foreignReleases = 0;
      const holder = () => (lock?.expiresAt > cluster.now ? lock.owner : undefined);
      const locks = remote({
        setIfAbsent(owner, ttl) {
          if (holder()) return false;
          lock = { owner, expiresAt: cluster.now + ttl };
          return true;
        },
        delete(caller, { ifOwner }) {
          if (!holder() || (ifOwner && holder() !== caller)) return;
          if (holder() !== caller) foreignReleases += 1;
          lock = undefined;
        },
      });
      const buildReport = () => pause(1_000);
      for (const name of ['a', 'b']) {
        cluster.spawn(name, async () => {
          for (;;) {
            if (await locks.setIfAbsent(name, 3_000))
              await buildReport().finally(() => locks.delete(name, { ifOwner: isFixed }));
            await pause(250);
          }
        });
      }
      await cluster.advance(12_000);
      await cluster.recover();
      await cluster.advance(2_000);
      assert.equal(foreignReleases, 0, 'a worker released the lock of another worker');
    },
  },
  // Source: https://anethoth.com/why-your-background-jobs-need-idempotency-keys-the-at-least-once-delivery-problem/
  {
    name: 'a job whose idempotency key changes with each attempt',
    isShort: true,
    failure: 'refunded twice',
    async scenario(cluster, isFixed) {
      const orders = ['o1', 'o2', 'o3'];
      const refunds = new Map();
      const provider = remote({ refund: (order, idempotencyKey) => void refunds.set(idempotencyKey, order) });
      const openQueue = (client) => client.queue('refunds', { value: anyValue });
      const refund = ({ value, attempt }) => provider.refund(value, isFixed ? value : `${value}/${attempt}`);
      const worker = async (client) => {
        const queue = openQueue(client);
        const cancel = async (order) => {
          const addJob = await queue.addOp(order);
          await client.txn().if(cmp(order).absent()).then(put(order, 'cancelled'), addJob).commit();
        };
        for (const order of orders) await retry(() => cancel(order));
        void retry(() => queue.process(refund));
        for (;;) {
          await pause(500);
          const { ready, active, delayed } = await retry(() => queue.stats());
          if (ready + active + delayed === 0) return;
        }
      };
      await runInstances(cluster, { a: worker, b: worker });
      // A job that loses ten consumers can become a dead letter.
      const { dead } = await openQueue(await cluster.connect('checker')).stats();
      assert.equal(new Set(refunds.values()).size, refunds.size, 'an order was refunded twice');
      assert(refunds.size + dead >= orders.length, 'a refund is missing');
    },
  },
];
