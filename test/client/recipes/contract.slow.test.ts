/** Checks contributing/recipe-contract.md against every recipe. The rows of the table are in `contract/`. */
import { readFileSync } from 'node:fs';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { CoordinationDefinition } from '../../../proto/gen/quorate/v1/coordination.ts';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { SUBSCRIBERS_MAX } from '../../../client/core/capacity.ts';
import { Client, type Ownership, QuorateError } from '../../../client/index.ts';
import { type TestCluster, testCluster } from '../../../testing/index.ts';
import { dataRows } from './contract/data-rows.ts';
import { lockRows } from './contract/lock-rows.ts';
import { aborted, never } from '../fixture.ts';
import { noop, numberSchema, type Owner, type RecipeRow, type StopOptions } from './contract/row.ts';
import { workerRows } from './contract/worker-rows.ts';

const table: Readonly<Record<string, RecipeRow>> = { ...lockRows, ...workerRows, ...dataRows };
const NOT_RECIPES = [
  'workDeps',
  'constructor',
  'state',
  'isExactlyOnce',
  'clock',
  'defaultCloseTimeout',
  'txn',
  'watch',
  'keyspace',
  'status',
  'stats',
  'close',
  'abandon',
];

function column<Field extends keyof RecipeRow>(field: Field): [string, NonNullable<RecipeRow[Field]>][] {
  return Object.entries(table).flatMap(([recipe, { [field]: value }]) => (value ? [[recipe, value]] : []));
}
const calls = column('calls').flatMap(([recipe, own]) => Object.entries(own).map((call) => [recipe, ...call] as const));

const page = readFileSync(new URL('../../../contributing/recipe-contract.md', import.meta.url), 'utf8');
const documentedDefaults = new Map(
  [...page.slice(page.indexOf('## Timeouts')).matchAll(/^\| (`.*`) +\| (.*?) +\|$/gm)].flatMap(
    ([, names = '', limit]) => names.split(', ').map((name) => [name.slice(1, -1), limit]),
  ),
);

let cluster: TestCluster;
let client: Client;
beforeEach(async () => {
  cluster = await testCluster({ members: 1, stallTimeout: Infinity });
  client = await cluster.connect('first');
});
afterEach(() => cluster.close());

const sleep = (ms: number): Promise<void> => cluster.processOf(client).sleep(ms);
const within = <Result>(timeLimit: number, work: Promise<Result>) => cluster.advanceUntil(work, { timeLimit });

/** Starts `work`, and returns an object that shows how it has ended so far. */
function observe(work: () => unknown): { isSettled: boolean; error?: QuorateError } {
  const seen = { isSettled: false };
  (async () => work())().then(
    () => Object.assign(seen, { isSettled: true }),
    (error: unknown) => Object.assign(seen, { isSettled: true, error }),
  );
  return seen;
}

/** Removes the lock of a callback, as an operator does. */
function force(owner: Owner): Promise<unknown> {
  const { name, token } = (owner as unknown as Ownership).guards[0] as { name: Buffer; token: number };
  return client.admin.rpc.write(CoordinationDefinition, 'force', { name, token: BigInt(token) });
}

/** Returns the timers that `client` starts from now on, for as long as they keep the process alive. */
function trackTimers(): ReadonlySet<unknown> {
  const pending = new Set<unknown>();
  const setTimer = client.clock.setTimer.bind(client.clock);
  client.clock.setTimer = (callback, ms, options) => {
    const entry = { ms, source: String(callback) };
    if (options?.unref !== true) pending.add(entry);
    const timer = setTimer(() => (pending.delete(entry), callback()), ms);
    return { cancel: () => (pending.delete(entry), timer.cancel()) };
  };
  return pending;
}

/** These calls give something up, so they only warn about a wrong option. */
const GIVING_UP = ['grant.release', 'term.resign', 'presence.leave', 'registration.drain'];

/** Checks that `use` rejects `option`, or that it logs the option and succeeds if `onlyWarns` is set. */
async function expectReported(option: string, use: (client: Client) => unknown, onlyWarns = false): Promise<void> {
  const call = observe(() => use(client));
  await cluster.advance(200);
  if (onlyWarns) {
    expect([call.isSettled, call.error]).toEqual([true, undefined]);
    expect(cluster.timeline.join()).toContain(`"${option}"`);
  } else expect(call.error).toMatchObject({ code: 'INVALID_ARGUMENT', detail: expect.stringContaining(`"${option}"`) });
}

describe('the shared contract tests of the SDK recipes (mutex, queue, cron and others)', () => {
  it('cover every Client method that creates a recipe', () => {
    const recipes = Object.getOwnPropertyNames(Client.prototype).filter((name) => !NOT_RECIPES.includes(name));
    expect(new Set(Object.keys(table))).toEqual(new Set([...recipes, 'locks', 'workSet']));
  });

  it('cover exactly the calls whose default timeouts are documented', () => {
    expect(new Set(calls.map(([, name]) => name))).toEqual(new Set(documentedDefaults.keys()));
  });
});

describe.each(column('create'))('client.%s', (recipe, create) => {
  it('rejects a name that is not a string', async () => {
    for (const name of [undefined, null, {}, 7]) {
      const creating = async () => create(client, name as string, {});
      await expect(creating()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    }
  });

  it('rejects or logs an option that belongs to another method', async () => {
    const option = recipe === 'once' || recipe === 'cron' ? 'priority' : 'ttl';
    await expectReported(option, (own) => create(own, 'x', { [option]: 5_000 }));
  });
});

describe.each(calls)('client.%s: %s', (_, name, prepare) => {
  async function startInOutage(options: object) {
    const call = await prepare(client);
    cluster.isolate(client);
    return observe(() => call(options));
  }

  it('rejects with DEADLINE_EXCEEDED after its timeout during an outage', async () => {
    const call = await startInOutage({ timeout: 1_000 });
    await cluster.advance(1_200);
    expect(call.error?.code).toBe('DEADLINE_EXCEEDED');
  });

  it('rejects with CANCELED when its signal aborts during an outage', async () => {
    const canceling = new AbortController();
    const call = await startInOutage({ signal: canceling.signal });
    await cluster.advance(500);
    canceling.abort();
    await cluster.advance(1);
    expect(call.error?.code).toBe('CANCELED');
  });

  it('ends when the client closes during an outage', async () => {
    const call = await startInOutage({});
    await cluster.advance(500);
    const closing = client.close({ timeout: 500 });
    await cluster.advance(1);
    if (/acquire|run$|read|write|lead|once|request/i.test(name))
      expect(call.error).toMatchObject({ code: 'CLOSED', outcome: 'notApplied' });
    await within(1_500, closing);
    await cluster.advance(1);
    expect(call.isSettled).toBe(true);
  });

  it('has the documented default timeout during an outage', async () => {
    const call = await startInOutage({});
    const phases = { 'Too early': 4_000, 'Client timeout': 1_500, 'Until the lease ends': 5_000, 'Too late': 30_000 };
    let ended = 'No limit';
    for (const [phase, ms] of Object.entries(phases)) {
      if (call.isSettled) break;
      await cluster.advance(ms);
      if (call.isSettled) ended = phase;
    }
    expect(ended).toBe(documentedDefaults.get(name));
  });

  it('rejects or logs an option that belongs to another method', async () => {
    const use = async (own: Client): Promise<unknown> => (await prepare(own))({ keepFor: 1 } as object);
    await expectReported('keepFor', use, GIVING_UP.includes(name));
  });
});

describe.each(column('run'))('client.%s, which runs a callback under a lock,', (recipe, run) => {
  /** Starts the recipe, and waits until its callback runs. */
  async function start(callback: (owner: Owner) => Promise<void>, options: StopOptions = {}) {
    const stopping = new AbortController();
    let onStarted: (owner: Owner) => void = noop;
    const started = new Promise<Owner>((resolve) => (onStarted = resolve));
    const announce = (owner: Owner): Promise<void> => {
      onStarted(owner);
      return callback(owner);
    };
    const call = observe(() => run(client, announce, { ...options, signal: stopping.signal }));
    return { call, owner: await within(5_000, started), stop: () => stopping.abort() };
  }

  /** Starts a second client that waits for the ownership. Records whether `signal` had aborted when it took over. */
  async function startStandby({ signal }: Owner): Promise<readonly boolean[]> {
    const takeovers: boolean[] = [];
    const takeOver = (): Promise<void> => {
      takeovers.push(signal.aborted);
      return never();
    };
    void run(await cluster.connect('standby'), takeOver, {});
    await cluster.advance(500);
    return takeovers;
  }

  it("aborts the callback's `signal` and `stopSignal` when the lock is lost", async () => {
    const { call, owner, stop } = await start(({ signal }) => aborted(signal));
    cluster.isolate(client);
    await cluster.advance(11_000);
    expect([owner.signal.aborted, owner.stopSignal.aborted]).toEqual([true, true]);
    stop();
    await cluster.recover();
    await cluster.advance(6_000);
    expect(call.isSettled).toBe(true);
    expect(call.error?.outcome).not.toBe('notApplied');
  });

  it("never reports the outcome notApplied once the callback has run, even if the callback's error does", async () => {
    const { call, stop } = await start(() => Promise.reject(new QuorateError('KEY_NOT_FOUND')));
    await cluster.advance(200);
    stop();
    await cluster.advance(200);
    expect(call.isSettled).toBe(true);
    expect(call.error?.outcome).not.toBe('notApplied');
  });

  it('lets a callback that is signaled to stop keep the lock for stopTimeout, and then aborts it', async () => {
    const { owner, stop } = await start(never, { stopTimeout: 2_000 });
    const takeovers = await startStandby(owner);
    expect(owner.stopSignal.aborted).toBe(false);
    stop();
    await cluster.advance(1_500);
    expect([owner.stopSignal.aborted, takeovers]).toEqual([true, []]);
    owner.assertHeld();
    await cluster.advance(3_000);
    expect(takeovers).toEqual([true]);
    expect(() => owner.assertHeld()).toThrow('GRANT_LOST');
  });

  it('rejects a negative stopTimeout with INVALID_ARGUMENT', async () => {
    await expect(within(1_000, run(client, never, { stopTimeout: -1 }))).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      outcome: 'notApplied',
    });
  });

  it('aborts a callback that outlasts client.close before another client gets the lock', async () => {
    const { owner } = await start(never);
    const takeovers = await startStandby(owner);
    await within(1_500, client.close({ timeout: 1_000 }));
    await cluster.advance(3_000);
    expect(takeovers).toEqual([true]);
  });

  it('lets the callback keep using the client while client.close waits for it', async () => {
    const mirror = await client.mirror('m/', { value: numberSchema });
    const seen: unknown[] = [];
    await start(async (owner) => {
      await aborted(owner.stopSignal);
      await sleep(500);
      const { revision } = await client.mutex('inner').run(() => client.kv.put('m/a', '1'));
      await mirror.waitFor(revision);
      const latch = client.latch('done', ['a']);
      await Promise.all([latch.wait(), latch.countDown('a')]);
      owner.assertHeld();
      seen.push(mirror.get('a'), (await client.counter('c').watch().next()).value);
    });
    await within(2_000, client.close());
    expect(seen).toEqual([1, 0]);
    expect(client.stats()).toMatchObject({ watches: 0, leases: 0 });
  });

  it.each(['first', 'second'])('does not deadlock if the callback is the %s to call client.close', async (turn) => {
    const events: string[] = [];
    void client.mutex('other').run(async ({ stopSignal }) => {
      await aborted(stopSignal).then(() => sleep(500));
      events.push('other callback ended');
    });
    await start(async ({ stopSignal }) => {
      await (turn === 'first' ? sleep(100) : aborted(stopSignal));
      await client.close();
      events.push('close resolved');
    });
    if (turn === 'second') void client.close();
    await cluster.advance(1_500);
    expect(events).toEqual(['other callback ended', 'close resolved']);
    expect(client.stats().leases).toBe(0);
  });

  it('signals the callback to stop even if the callback itself called client.close', async () => {
    const seen: boolean[] = [];
    await start(({ stopSignal }) =>
      sleep(100).then(async () => {
        await client.close();
        seen.push(stopSignal.aborted);
      }),
    );
    await cluster.advance(1_500);
    expect(seen).toEqual([true]);
  });

  it('accepts a fenced write while the lock is held, and rejects one afterward', async () => {
    const { owner, stop } = await start(never, { stopTimeout: 0 });
    const write = (value: string): Promise<void> =>
      client.transact((tx) => {
        tx.require((recipe === 'feed' ? Reflect.get(owner, 'grant') : owner) as Ownership);
        tx.put('fenced', value);
      });
    await write('owner');
    stop();
    await cluster.advance(500);
    await expect(write('stale')).rejects.toThrow(/FENCED|GRANT_LOST/);
    expect((await client.kv.get('fenced'))?.text()).toBe('owner');
  });

  it('gives up a lost lease when the cluster is back, so that the next owner need not wait for its TTL', async () => {
    const { owner } = await start(({ signal }) => aborted(signal));
    const takeovers = await startStandby(owner);
    const { leases } = (await client.admin.rpc.read(LeaseDefinition, 'leaseLeases', {})).response;
    await cluster.members[0]?.crash();
    await cluster.advance(70_000);
    expect([owner.signal.aborted, takeovers]).toEqual([true, []]);
    await cluster.recover();
    await cluster.advance(4_000);
    const after = (await client.admin.rpc.read(LeaseDefinition, 'leaseLeases', {})).response;
    expect(leases).not.toEqual([]);
    expect(after.leases.filter(({ ID }) => leases.some((old) => old.ID === ID))).toEqual([]);
  });

  it('leaves no timer when the client closes in the outage that ended its lease', async () => {
    const timers = trackTimers();
    await start(({ signal }) => aborted(signal), recipe in lockRows ? { lockDelay: 60_000 } : {});
    await cluster.members[0]?.crash();
    await cluster.advance(17_000);
    await within(7_000, client.close());
    await cluster.advance(1);
    expect([...timers]).toEqual([]);
  });

  it.each([{}, { progressTimeout: 60_000 }])(
    'leaves no timer when the callback outlasts client.close: %j',
    async (options) => {
      const timers = trackTimers();
      await start(never, options);
      await within(1_500, client.close({ timeout: 500 }));
      await cluster.advance(1);
      expect([...timers]).toEqual([]);
    },
  );

  it.each(['CLOSED', 'CANCELED'])('starts no callback after a stop with %s, and ends a waiting call', async (code) => {
    const holder = await cluster.connect('holder');
    const hold = ({ stopSignal }: Owner) => aborted(stopSignal).then(() => stopSignal.throwIfAborted());
    observe(() => run(holder, hold, {}));
    await cluster.advance(2_000);
    const stopping = new AbortController();
    const started: Owner[] = [];
    const call = observe(() => run(client, async (owner) => void started.push(owner), { signal: stopping.signal }));
    // This callback keeps the closing client open while the ownership becomes free.
    void client.mutex('other').run(() => sleep(6_000));
    await cluster.advance(2_000);
    if (code === 'CLOSED') void client.close();
    else stopping.abort();
    await cluster.advance(100);
    expect(call.error && [call.error.code, call.error.outcome]).toEqual(
      recipe in workerRows ? undefined : [code, 'notApplied'],
    );
    void holder.close();
    await cluster.advance(5_000);
    expect(started).toEqual([]);
  });

  const cronReports = recipe === 'cron' ? ['a notice', 'a fenced transaction'] : [];
  it.each(cronReports)('records a run as failed after %s reported its loss', async (how) => {
    let runs = 0;
    await start(async (owner) => {
      if (++runs > 1) return never();
      await force(owner);
      if (how === 'a notice') await aborted(owner.signal);
      else
        await client
          .txn()
          .require(owner as unknown as Ownership)
          .commit()
          .catch(noop);
    });
    await cluster.advance(500);
    expect(await client.schedules.history('x')).toMatchObject([
      { state: 'failed', error: expect.stringContaining('GRANT_LOST') },
    ]);
  });

  // Workers return no result and have no `lockDelay`.
  if (recipe in workerRows) return;

  it('does not report the success of a callback whose lock was removed just before it returned', async () => {
    let runs = 0;
    const { call } = await start(async (owner) => {
      if (++runs > 1) return never();
      await force(owner);
    });
    await cluster.advance(500);
    if (recipe === 'election') expect([runs, call.isSettled]).toEqual([2, false]);
    else expect(call.error).toMatchObject({ outcome: 'unknown' });
  });

  if (recipe === 'once') return;

  const endings: Record<string, (stop: () => void) => Promise<unknown>> = {
    'client.close times out': () => within(1_000, client.close({ timeout: 500 })),
    'its stopTimeout passes': async (stop) => stop(),
    'the client closes after the stopTimeout': (stop) => {
      stop();
      return cluster.advance(1_500).then(() => within(1_000, client.close({ timeout: 500 })));
    },
    'an outage ends its lease': async () => {
      await cluster.members[0]?.crash();
      await cluster.advance(10_000);
      await cluster.recover();
    },
    'the callback closes the client': () => cluster.advance(1_000),
  };

  it.each(Object.entries(endings))('applies the lockDelay of a running callback if %s', async (how, end) => {
    const closeInside = () =>
      sleep(1_000)
        .then(() => client.close())
        .then(never);
    const { owner, stop } = await start(how.startsWith('the callback') ? closeInside : never, {
      lockDelay: 20_000,
      stopTimeout: 1_000,
    });
    const takeovers = await startStandby(owner);
    const lostAt = aborted(owner.signal).then(() => cluster.now);
    await end(stop);
    await cluster.advance((await within(2_000, lostAt)) + 20_000 - cluster.now);
    expect(takeovers).toEqual([]);
    await cluster.advance(18_000);
    expect(takeovers).toEqual([true]);
  });

  it('applies no lockDelay if the callback returns while client.close waits for it', async () => {
    const { owner } = await start(({ stopSignal }) => aborted(stopSignal), { lockDelay: 20_000 });
    const takeovers = await startStandby(owner);
    await client.close();
    await cluster.advance(200);
    expect(takeovers).toHaveLength(1);
  });
});

describe.each(column('subscriptions').flatMap(([, own]) => Object.entries(own)))('%s', (_, prepare) => {
  it('fails with TOO_MANY_WAITING when it has more subscribers than the client allows', {
    tags: 'expensive',
  }, async () => {
    const subscribe = await prepare(client);
    const flood = async () => Promise.all(Array.from({ length: SUBSCRIBERS_MAX + 1 }, subscribe));
    // Only the client enforces these limits, so the member need not process the flood.
    cluster.pause(client);
    await expect(flood()).rejects.toMatchObject({
      code: 'TOO_MANY_WAITING',
      detail: expect.stringContaining(`${SUBSCRIBERS_MAX}`),
    });
  });
});

describe.each(column('writeDate'))('client.%s', (name, writeDate) => {
  it('refuses to store a value that would fail its schema when read back', async () => {
    await expect(writeDate(client)).rejects.toMatchObject({ code: 'INVALID_VALUE' });
    const stored = (await client.kv.list({ prefix: '' })).entries.map((kv) => kv.text());
    expect(stored).toEqual(name === 'once' ? [expect.stringContaining('kept this result')] : []);
  });
});
