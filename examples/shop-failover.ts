/**
 * Tests three instances of shop-service.ts under random faults.
 *
 *   node shop-failover.ts [SEEDS] [unfenced-write | blind-retry | stale-leader]
 */
import assert from 'node:assert/strict';
import { get } from 'quorate';
import { explore, type TestCluster } from 'quorate/testing';
import { BUGS, runShop, type StockDatabase } from './shop-service.ts';

const [seeds = '50', wanted] = process.argv.slice(2);
const bug = BUGS.find((name) => name === wanted);
assert(wanted === bug, `the bug must be one of ${BUGS.join(', ')}`);

/** A fake database that fails the test as soon as an update is lost. */
class FakeStock implements StockDatabase {
  stock = 0;
  #highestToken = 0;

  read(token = 0): number {
    this.#highestToken = Math.max(this.#highestToken, token);
    return this.stock;
  }

  write(stock: number, token = Infinity): void {
    if (token < this.#highestToken) return;
    if (stock !== this.stock + 1) throw new Error(`lost update: the stock of ${this.stock} was set to ${stock}`);
    this.stock = stock;
  }
}

async function scenario(cluster: TestCluster): Promise<void> {
  const stock = new FakeStock();
  let [orders, newestTerm] = [0, 0];
  const newOrderId = (): string => String(orders++);
  const sendReminder = (term: number): void => {
    // `lead` ignores what a former leader throws, so the violation is reported to the cluster.
    if (term < newestTerm)
      cluster.fail(new Error(`two leaders: term ${term} sent a reminder after term ${newestTerm}`));
    newestTerm = term;
  };
  for (const name of ['a', 'b', 'c'])
    cluster.spawn(name, (client) => runShop({ client, newOrderId, stock, sendReminder, bug }));
  await cluster.advance(45_000);

  await cluster.recover();
  const [stockBefore, ordersBefore] = [stock.stock, orders];
  await cluster.advance(15_000);
  assert(stock.stock > stockBefore && orders > ordersBefore, 'the service does not recover');
  const checker = await cluster.connect('checker');
  const read = checker.txn().then(get('order-count'), get({ prefix: 'orders/' }));
  const [count, stored] = (await read.commit()).results;
  if (Number(count?.text()) !== stored?.entries.length)
    throw new Error(`${stored?.entries.length} orders were counted as ${count?.text()}`);
}

try {
  const { locksLost } = await explore({ seeds: Number(seeds), virtualGlobals: true }, scenario);
  console.log(`${seeds} seeds passed, in which ${locksLost} locks were lost`);
} catch (error) {
  console.log(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
