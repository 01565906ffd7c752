/** Eight services with one failover bug each. `isFixed` selects the corrected variant. */
const assert = require('node:assert/strict');
const { EventEmitter } = require('node:events');

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const range = (count) => Array.from({ length: count }, (_, index) => index + 1);
const ttl = 3_000;

module.exports = ({ sdk, trackCalls, knex, drizzle }) => {
  /** Ignores errors of the SDK and broken connections, also if a query builder has wrapped them. Rethrows all others. */
  function tolerate(error) {
    if (sdk.isQuorateError(error) || sdk.isLockLost(error)) return;
    if ((error.cause ?? error).code !== 'ECONNRESET') throw error;
  }

  /** Repeats `call` until it succeeds. Rejects if the client is closed. */
  async function retry(call) {
    for (;;) {
      try {
        return await call();
      } catch (error) {
        if (sdk.isQuorateError(error, 'CLOSED')) throw error;
        tolerate(error);
        await sleep(250);
      }
    }
  }

  /** Starts instances that close their client on SIGTERM. `main` receives a signal that aborts first. */
  function start(cluster, names, main) {
    for (const name of names)
      cluster.spawn(name, (client) => {
        const stopping = new AbortController();
        process.once('SIGTERM', () => (stopping.abort(), client.close()));
        return main(client, name, stopping.signal).catch(tolerate);
      });
  }

  /** Runs 18 s with faults, and then 10 s without. */
  async function runAndRecover(cluster) {
    await cluster.advance(18_000);
    await cluster.recover();
    await cluster.advance(10_000);
  }

  return [
    {
      // Graceful shutdown, queue. The client cannot observe the service's own signal, so it acknowledges a job that stopped early.
      name: 'a half-sent newsletter that is acknowledged at shutdown',
      failure: 'recipients were skipped',
      async scenario(cluster, isFixed) {
        const [delivered, finished] = [new Set(), new Set()];
        const mailer = trackCalls(cluster, { send: async (key) => void delivered.add(key) });
        const value = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
        start(cluster, ['editor'], async (client) => {
          const queue = client.queue('newsletters', { value });
          for (const issue of range(6)) {
            if (!finished.has(issue)) await retry(() => queue.add(issue, { id: `issue-${issue}` }));
            await sleep(2_500);
          }
        });
        start(cluster, ['a', 'b'], async (client, _name, stopping) => {
          const sendIssue = async (job) => {
            for (const recipient of range(5)) {
              if (isFixed) job.stopSignal.throwIfAborted();
              else if (stopping.aborted) break;
              await mailer.send(`${job.value}/${recipient}`);
              await sleep(200);
            }
            finished.add(job.value);
          };
          await client.queue('newsletters', { value }).process(sendIssue, { ttl });
        });
        await runAndRecover(cluster);
        assert(finished.size > 0, 'no newsletter was sent');
        for (const issue of finished)
          assert(
            range(5).every((to) => delivered.has(`${issue}/${to}`)),
            `recipients were skipped in issue ${issue}`,
          );
      },
    },
    {
      // Graceful shutdown, keys. In a rolling deploy, the successor has already replaced the route.
      name: "a shutdown hook that deletes the successor's route",
      failure: 'has no route',
      async scenario(cluster, isFixed) {
        const newest = { eu: 0, us: 0 };
        for (const region of ['eu', 'us'])
          cluster.spawn(region, async (client) => {
            const [key, pod] = [`routes/${region}`, ++newest[region]];
            const shutDown = async () => {
              const removal = isFixed
                ? client
                    .txn()
                    .if(sdk.cmp(key).value.equals(String(pod)))
                    .then(sdk.del(key))
                    .commit()
                : client.kv.delete(key);
              await removal.catch(tolerate);
              await client.close();
            };
            process.once('SIGTERM', () => void shutDown());
            const replaceOlder = (route) => (Number(route?.text() ?? 0) < pod ? String(pod) : undefined);
            await retry(() => client.kv.update(key, replaceOlder)).catch(tolerate);
          });
        await runAndRecover(cluster);
        const checker = await cluster.connect('checker');
        for (const region of ['eu', 'us']) {
          const route = await checker.kv.get(`routes/${region}`);
          assert(route?.text() === String(newest[region]), `the running pod in ${region} has no route`);
        }
      },
    },
    {
      // Failing call, registry. After a failed reload, the sidecar skips the list because it seems unchanged.
      name: 'an upstream list that is cached before the proxy reload succeeds',
      failure: 'the proxy has stale upstreams',
      async scenario(cluster, isFixed) {
        let upstreams = '';
        const proxy = trackCalls(cluster, { reload: async (list) => void (upstreams = list) });
        const addresses = ({ ready }) =>
          ready
            .map(({ address }) => address)
            .sort()
            .join();
        start(cluster, ['api1', 'api2'], async (client, name) => {
          if (name === 'api2') await sleep(4_000); // a slow start
          await retry(() => client.registry('api').register({ id: name, address: `${name}:80`, ttl }));
        });
        start(cluster, ['sidecar'], async (client, _, stopping) => {
          const api = client.registry('api');
          let applied;
          while (!stopping.aborted) {
            try {
              const wanted = addresses(await api.instances());
              if (wanted !== applied) {
                applied = isFixed ? undefined : wanted;
                await proxy.reload(wanted);
                applied = wanted;
              }
            } catch (error) {
              tolerate(error);
            }
            await sleep(1_000);
          }
        });
        await runAndRecover(cluster);
        const listed = addresses(await (await cluster.connect('checker')).registry('api').instances());
        assert(upstreams === listed, `the proxy has stale upstreams: [${upstreams}] instead of [${listed}]`);
      },
    },
    {
      // Failing call, cron. The provider has charged the card, but the response is lost.
      name: 'a new idempotency key for each retry of a charge',
      failure: 'was charged twice',
      async scenario(cluster, isFixed) {
        const charges = new Map();
        const payments = trackCalls(cluster, { charge: async (key, invoice) => void charges.set(key, invoice) });
        start(cluster, ['a', 'b'], async (client) => {
          await client.cron('billing', { rule: '*/5 * * * * *', timezone: 'UTC' }, async (run) => {
            for (const customer of ['ann', 'bob']) {
              const invoice = `${customer}@${run.scheduledAt.toISOString()}`;
              await retry(() => payments.charge(isFixed ? invoice : `request-${Math.random()}`, invoice));
            }
          });
        });
        await runAndRecover(cluster);
        assert(charges.size > 0, 'no customer was charged');
        assert(new Set(charges.values()).size === charges.size, 'an invoice was charged twice');
      },
    },
    {
      // Knex, lock. A helper uses the pool instead of the transaction, so a rollback does not undo the credit.
      name: 'a Knex statement outside its transaction',
      failure: 'the wallet does not match the refunds',
      async scenario(cluster, isFixed) {
        const db = trackCalls(cluster, knex);
        await db.raw(`DROP TABLE IF EXISTS refunds, wallets;
          CREATE TABLE refunds AS SELECT generate_series(1, 12) AS id, false AS paid;
          CREATE TABLE wallets AS SELECT 0 AS balance`);
        const credit = (amount, connection = db) => connection('wallets').increment('balance', amount);
        const payNextRefund = () =>
          db.transaction(async (trx) => {
            const refund = await trx('refunds').where({ paid: false }).orderBy('id').forUpdate().skipLocked().first();
            if (!refund) return;
            await credit(10, isFixed ? trx : undefined);
            await trx('refunds').where({ id: refund.id }).update({ paid: true });
          });
        start(cluster, ['a', 'b'], async (client, _, stopping) => {
          while (!stopping.aborted && cluster.now < 26_000) {
            await client.locks.request('refunds', { ttl }, payNextRefund).catch(tolerate);
            await sleep(3_000);
          }
        });
        await runAndRecover(cluster);
        const { rows } = await db.raw(
          'SELECT balance, (SELECT count(*)::int FROM refunds WHERE paid) AS paid FROM wallets',
        );
        const [{ balance, paid }] = rows;
        assert(paid > 0, 'no refund was paid');
        assert(balance === paid * 10, `the wallet does not match the refunds: ${balance} for ${paid} refunds of 10`);
      },
    },
    {
      // Drizzle, election. The transaction is atomic, but a former leader can commit a batch that it read earlier.
      name: 'a Drizzle rollup that does not compare its cursor',
      failure: 'usage was counted twice',
      async scenario(cluster, isFixed) {
        const {
          orm: { and, eq, gt, sql },
          pgCore: { integer, pgTable },
        } = drizzle;
        const events = pgTable('usage_events', { id: integer('id') });
        const cursors = pgTable('usage_cursors', { position: integer('position') });
        const totals = pgTable('usage_totals', { calls: integer('calls') });
        const db = trackCalls(cluster, drizzle.db);
        await db.execute(
          sql.raw(`DROP TABLE IF EXISTS usage_events, usage_cursors, usage_totals;
          CREATE TABLE usage_events AS SELECT generate_series(1, 100) AS id;
          CREATE TABLE usage_cursors AS SELECT 0 AS position;
          CREATE TABLE usage_totals AS SELECT 0 AS calls`),
        );
        async function rollUp(term) {
          const [{ position }] = await db.select().from(cursors);
          const batch = await db.select().from(events).where(gt(events.id, position)).orderBy(events.id).limit(3);
          if (batch.length === 0) return;
          term.assertHeld();
          await db.transaction(async (tx) => {
            const unchanged = and(isFixed ? eq(cursors.position, position) : undefined);
            const moved = await tx
              .update(cursors)
              .set({ position: batch.at(-1).id })
              .where(unchanged)
              .returning();
            if (moved.length > 0) await tx.update(totals).set({ calls: sql`${totals.calls} + ${batch.length}` });
          });
        }
        start(cluster, ['a', 'b'], async (client) => {
          const lead = async (term) => {
            while (!term.stopSignal.aborted) {
              await rollUp(term).catch(tolerate);
              await sleep(2_000);
            }
          };
          await retry(() => client.election('rollup').lead(lead, { ttl }));
        });
        await runAndRecover(cluster);
        const [{ position, calls }] = (await db.execute(sql`SELECT * FROM usage_cursors, usage_totals`)).rows;
        assert(position > 0, 'no usage was counted');
        assert(calls === position, `usage was counted twice: ${calls} calls for ${position} events`);
      },
    },
    {
      // Restart before a takeover, election. A standby normally has its cache long before it leads.
      name: 'a retention sweep that starts before the legal holds are loaded',
      failure: 'a file on legal hold was deleted',
      async scenario(cluster, isFixed) {
        const [expired, held, bus] = [new Set(), new Set(), new EventEmitter().setMaxListeners(0)];
        const legal = trackCalls(cluster, { listHolds: async () => [...held] });
        const bucket = trackCalls(cluster, {
          listExpired: async () => [...expired],
          delete: async (file) => void expired.delete(file),
        });
        start(cluster, ['a', 'b'], async (client) => {
          const holds = new Set();
          bus.on('hold', (file) => holds.add(file));
          const loaded = retry(async () => {
            await sleep(500); // the latency of the export
            for (const file of await legal.listHolds()) holds.add(file);
          });
          if (isFixed) await loaded;
          const sweep = async (term) => {
            while (!term.stopSignal.aborted) {
              for (const file of await retry(() => bucket.listExpired()))
                if (!holds.has(file)) await retry(() => bucket.delete(file));
              await sleep(1_000);
            }
          };
          await retry(() => client.election('retention').lead(sweep, { ttl }));
        });
        await cluster.advance(2_000);
        held.add('contract.pdf');
        bus.emit('hold', 'contract.pdf');
        expired.add('contract.pdf').add('old.log');
        await runAndRecover(cluster);
        assert(expired.has('contract.pdf'), 'a file on legal hold was deleted');
        assert(!expired.has('old.log'), 'the expired file was not deleted');
      },
    },
    {
      // Write between a read and a subscription, watch. The watch starts at the current revision.
      name: 'a gap between the list and the watch of revoked API keys',
      failure: 'accepts a revoked key',
      async scenario(cluster, isFixed) {
        const caches = {};
        start(cluster, ['admin'], async (client) => {
          for (const id of range(3)) {
            await sleep(3_000);
            await retry(() => client.kv.put(`revoked/key-${id}`, ''));
          }
        });
        start(cluster, ['gw1', 'gw2'], async (client, name) => {
          const revoked = (caches[name] = new Set());
          const { entries, revision } = await retry(() => client.kv.list({ prefix: 'revoked/' }));
          for (const { key } of entries) revoked.add(key);
          for await (const batch of client.watch({ prefix: 'revoked/' }, isFixed ? { from: revision + 1 } : {}))
            if (batch.kind === 'events') for (const event of batch.events) revoked.add(event.kv.key);
        });
        await runAndRecover(cluster);
        const { entries } = await (await cluster.connect('checker')).kv.list({ prefix: 'revoked/' });
        await cluster.advance(500);
        assert(entries.length > 0, 'no key was revoked');
        for (const name of ['gw1', 'gw2'])
          for (const { key } of entries) assert(caches[name].has(key), `${name} accepts a revoked key: ${key}`);
      },
    },
  ];
};
