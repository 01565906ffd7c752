/** Two instances run every recipe on a virtual clock. Work that hangs or throws is taken over, or reported, or both. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, reportProgress } from '../../../../client/index.ts';
import type { TestClock } from '../../../../server/index.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { everyTenSeconds, failWith } from '../../../console/incidents.ts';
import { hang, inBackground, startTimedMember } from '../../../console/timed-member.ts';

const progressTimeout = 10_000;
const value = z.string();
const RECIPES = ['lock', 'once', 'lead', 'partitions', 'feed', 'queue', 'cron'] as const;
type Recipe = (typeof RECIPES)[number];

/** The application's work. `item` is the job or partition. */
type Step = (recipe: Recipe, item?: unknown) => unknown;
type Handle = Parameters<typeof reportProgress>[0] & { readonly stopSignal: AbortSignal };

const sleep = (clock: TestClock, ms: number) => new Promise<void>((resolve) => clock.setTimer(resolve, ms));

/** Starts every recipe under its own name. Returns the recipes whose caller has received an error. */
async function startInstance(client: Client, clock: TestClock, step: Step): Promise<ReadonlySet<Recipe>> {
  const rejected = new Set<Recipe>();
  const keepCalling = async (recipe: Recipe, call: () => Promise<unknown>): Promise<void> => {
    while (client.state !== 'closed') {
      await call().catch(() => rejected.add(recipe));
      await sleep(clock, 5_000);
    }
  };
  const keepWorking = async (handle: Handle, recipe: Recipe, item?: unknown): Promise<void> => {
    while (!handle.stopSignal.aborted) {
      await step(recipe, item);
      reportProgress(handle);
      await sleep(clock, 2_000);
    }
  };
  const options = { progressTimeout };
  const runOnce = async (): Promise<string> => String(await step('once'));
  inBackground(keepCalling('lock', () => client.mutex('lock').run(() => step('lock'), options)));
  inBackground(keepCalling('once', () => client.once('once', runOnce, options)));
  inBackground(client.election('lead').lead((term) => keepWorking(term, 'lead'), { ...options, restart: true }));
  const partitions = client.partitions('partitions', { count: 2 });
  inBackground(partitions.run((partition) => keepWorking(partition, 'partitions', partition.index), options));
  inBackground(
    client.feed('feed', { prefix: 'items/' }).consume((batch) => batch.kind === 'events' && step('feed'), options),
  );
  inBackground(
    client.queue('queue', { value }).process((job) => step('queue', job.value), { ...options, attempts: 6 }),
  );
  await client.cron('cron', { ...everyTenSeconds, ...options }, () => step('cron'));
  return rejected;
}

/** Gives the first instance all the work, starts the second, and returns what has become of each recipe after 80 s. */
async function outcomesOf(first: () => unknown, second: () => unknown): Promise<Record<string, string>> {
  const { client, clock, findings } = await startTimedMember();
  const producer = await client('producer');
  const begun = new Set<string>();
  const continued = new Set<string>();
  const rejected = await startInstance(await client('first'), clock, (recipe, item = '') => {
    begun.add(`${recipe} ${String(item)}`);
    return first();
  });
  await clock.advance(1_000);
  await producer.kv.put('items/1', '');
  await producer.queue('queue', { value }).add('job');
  await clock.advance(9_500);
  const begunFirst = [...begun];
  await startInstance(await client('second'), clock, async (recipe, item = '') => {
    await second();
    continued.add(`${recipe} ${String(item)}`);
  });
  await clock.advance(80_000);
  const found = await findings();
  const outcomeOf = (recipe: Recipe): string => {
    const items = begunFirst.filter((one) => one.startsWith(`${recipe} `));
    expect(items, recipe).not.toEqual([]);
    const codes = found.filter(({ subjects = [] }) => subjects[0]?.name.endsWith(`/${recipe}`)).map(({ code }) => code);
    const isTakenOver = items.every((item) => continued.has(item));
    const facts = [
      ...(isTakenOver ? ['taken over'] : []),
      ...(rejected.has(recipe) ? ['rejects'] : []),
      ...codes.sort(),
    ];
    return facts.join(', ');
  };
  return Object.fromEntries(RECIPES.map((recipe) => [recipe, outcomeOf(recipe)]));
}

const work = (): void => undefined;
const fail = failWith('the database is gone');

describe.runIf(requirePeer('quorate'))('every recipe', () => {
  it('is taken over and reported if it hangs on one instance', { tags: 'expensive' }, async () => {
    expect(await outcomesOf(hang, work)).toEqual({
      lock: 'taken over, work-stalled',
      once: 'taken over, work-stalled',
      lead: 'taken over, work-stalled',
      partitions: 'taken over, work-stalled',
      feed: 'taken over, work-stalled',
      queue: 'taken over, work-stalled',
      cron: 'taken over, work-stalled',
    });
  });

  it('is taken over or reported if it throws on one instance', { tags: 'expensive' }, async () => {
    expect(await outcomesOf(fail, work)).toEqual({
      lock: 'taken over, rejects',
      once: 'taken over, rejects',
      lead: 'taken over',
      partitions: 'taken over',
      feed: 'taken over',
      queue: 'taken over',
      cron: expect.stringMatching(/taken over|schedule-failing/),
    });
  });

  it('is reported, or rejects its call, if it throws on both instances', { tags: 'expensive' }, async () => {
    expect(await outcomesOf(fail, fail)).toEqual({
      lock: 'rejects',
      once: 'rejects',
      lead: 'election-failing',
      partitions: 'partitions-failing',
      feed: 'feed-stalled',
      queue: 'dead-letters',
      cron: 'schedule-failing',
    });
  });
});

describe.runIf(requirePeer('quorate'))('healthy work is neither interrupted nor reported', () => {
  it('for an idle leader, and for a long hold that reports progress beside calls with ifAvailable', async () => {
    const { client, clock, findings, json } = await startTimedMember();
    const [app, other] = [await client('app'), await client('other')];
    const signals: AbortSignal[] = [];
    const idle = ({ signal }: { readonly signal: AbortSignal }): Promise<never> => {
      signals.push(signal);
      return hang();
    };
    const keepReporting = async (handle: Handle & { readonly signal: AbortSignal }): Promise<void> => {
      signals.push(handle.signal);
      while (!handle.stopSignal.aborted) {
        await sleep(clock, 8_000);
        reportProgress(handle);
      }
    };
    for (const instance of [app, other]) {
      inBackground(instance.election('idle').lead(idle, { restart: true }));
      inBackground(instance.election('polling').lead(keepReporting, { restart: true, progressTimeout }));
    }
    inBackground(app.mutex('export').run(keepReporting, { progressTimeout }));
    for (let step = 1; step <= 30; step += 1) {
      await clock.advance(5_000);
      expect(await other.locks.request('export', { ifAvailable: true }, (lock) => lock)).toBeNull();
      if (step % 10 === 0) expect(await findings()).toEqual([]);
    }
    expect(signals.map(({ aborted }) => aborted)).toEqual([false, false, false]);
    expect(JSON.stringify(await json('events'))).not.toContain('"grant');
  });

  it('for a rolling deploy of all recipes', { tags: 'expensive' }, async () => {
    const { client, clock, findings, json } = await startTimedMember();
    const producer = await client('producer');
    const done = new Set<Recipe>();
    const start = async (name: string): Promise<Client> => {
      const instance = await client(name);
      await startInstance(instance, clock, (recipe) => sleep(clock, 500).then(() => void done.add(recipe)));
      // This leader throws when it is stopped, as many do.
      const lead = async ({ stopSignal }: Handle): Promise<void> => {
        for (;;) await sleep(clock, 1_000).then(() => stopSignal.throwIfAborted());
      };
      inBackground(instance.election('abrupt').lead(lead, { restart: true }));
      return instance;
    };
    const running = [await start('pod-a'), await start('pod-b')];
    for (let round = 0; round < 5; round += 1) {
      done.clear();
      running.push(await start(`pod-${round}`));
      await Promise.all([running.shift()?.close(), clock.advance(6_000)]);
      await producer.kv.put(`items/${round}`, '');
      await producer.queue('queue', { value }).add('job');
      await clock.advance(14_000);
      expect(RECIPES.filter((recipe) => recipe !== 'once' && !done.has(recipe))).toEqual([]);
      expect(await findings()).toEqual([]);
    }
    expect(JSON.stringify(await json('events'))).not.toContain('"grant');
  });
});
