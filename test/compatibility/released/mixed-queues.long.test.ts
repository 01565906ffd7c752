/** Batches, groups, limits and schedules of queues beside the members and the SDK of the previous release. */
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  type Client,
  connect,
  type Job,
  type ProcessOptions,
  type Queue,
  RetryAfterError,
} from '../../../client/index.ts';
import { REPORT_SERVICE } from '../../../client/wire/report-wire.ts';
import { WorkOutcome } from '../../../proto/gen/quorate/v1/report.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { type Cluster, type ClusterMember, withCluster } from '../../harness/cluster.ts';
import { quorateMain, requirePeer, useMembers } from '../../harness/etcd.ts';
import { joinIfReplaced, replaceMember } from './downgrade.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE, releasedSdk } from './old-release.ts';

const PATIENT = { timeout: 60_000 };
const BACKLOG = 600;
const EMPTY = { ready: 0, delayed: 0, active: 0, dead: 0 };
const EACH_SECOND = { every: 1_000 };

type Jobs = Queue<string>;

async function open(endpoint: string, sdk = { connect }): Promise<Client> {
  const client = await sdk.connect(endpoint, { ...PATIENT, logger: silentLogger });
  onTestFinished(() => client.close({ timeout: 0 }));
  return client;
}

/** Resolves when the consumer is registered, with a function that stops it. */
async function consume(
  queue: Jobs,
  run: (job: Job<string>) => unknown,
  options: ProcessOptions = {},
): Promise<() => Promise<void>> {
  const { consumers } = await queue.stats();
  const stop = new AbortController();
  const ended = queue.process(run, { ttl: 60_000, ...options, signal: stop.signal });
  await expect.poll(() => queue.stats(), PATIENT).toMatchObject({ consumers: consumers + 1 });
  return async () => {
    const before = await queue.stats();
    stop.abort();
    await ended;
    await expect.poll(() => queue.stats(), PATIENT).toMatchObject({ consumers: before.consumers - 1 });
  };
}

/** Requires that each job of a backlog runs once, and that the current consumer claims ahead. */
async function shareBacklog(current: Client, old: Client, name: string): Promise<void> {
  const queues = [current, old].map((client) => client.queue<string>(name));
  const values = Array.from({ length: BACKLOG }, (_, at) => `job-${at}`);
  const runs: string[][] = [[], []];
  const isOpen = Promise.withResolvers<void>();
  const stops = [];
  for (const [at, queue] of queues.entries()) {
    const run = ({ value }: Job<string>): Promise<unknown> => isOpen.promise.then(() => runs[at]?.push(value));
    stops.push(await consume(queue, run, { concurrency: 2 }));
  }
  await Promise.all(values.map(async (value, at) => queues[at % 2]?.add(value)));
  const { revision } = await current.kv.put('start', '');
  isOpen.resolve();
  for (const queue of queues) await expect.poll(() => queue.stats(), PATIENT).toMatchObject(EMPTY);
  for (const stop of stops.toReversed()) await stop();
  expect(runs.flat().toSorted()).toEqual(values.toSorted());
  expect(runs.map(({ length }) => length > 0)).toEqual([true, true]);
  const signal = AbortSignal.timeout(PATIENT.timeout);
  let aheadKey: string | undefined;
  for await (const batch of current.watch({ prefix: `queue/${name}/active/` }, { from: revision, signal })) {
    const keys = batch.kind === 'events' ? batch.events.flatMap((event) => ('kv' in event ? event.kv.key : [])) : [];
    aheadKey = keys.find((key) => key.endsWith('/1000'));
    if (aheadKey !== undefined) break;
  }
  expect(aheadKey).toBeDefined();
}

/** Requires that schedules add each due time once, and can be triggered, edited and deleted. */
async function runSchedules(client: Client, name: string): Promise<void> {
  const queue = client.queue<string>(name);
  const ids = ['a', 'b', 'c'];
  const jobs: Job<string>[] = [];
  const countOf = (value: string): number => jobs.filter((job) => job.value === value).length;
  await queue.schedule('a', { rule: '0 0 1 1 *', timezone: 'Asia/Tokyo' }, 'triggered');
  expect(await queue.trigger('a')).toMatchObject({ added: true });
  expect(await queue.trigger('a')).toMatchObject({ added: false });
  for (const id of ids) await queue.schedule(id, EACH_SECOND, id);
  const stop = await consume(queue, (job) => jobs.push(job));
  await expect.poll(() => Math.min(...ids.map(countOf)), PATIENT).toBeGreaterThan(1);
  for (const id of ids) expect(await queue.unschedule(id)).toBe(true);
  await expect.poll(() => queue.stats(), PATIENT).toMatchObject(EMPTY);
  await stop();
  expect([countOf('triggered'), new Set(jobs.map(({ id }) => id)).size]).toEqual([1, jobs.length]);
  const { entries } = await client.kv.list({ prefix: `queue/${name}/` });
  expect(entries.map((kv) => [kv.key, kv.text()])).toEqual([[`queue/${name}/depth`, '0']]);
}

/** Requires that a member accepts the schedules and the reports of an outbox's relay. */
async function useOutboxRequests(client: Client): Promise<void> {
  const queue = client.queue<string>('relayed');
  await using lock = await client.mutex('relay').acquire();
  const fenced = client.txn().require(lock);
  await fenced.then(await queue.scheduleOp('a', EACH_SECOND, 'report')).commit();
  expect((await fenced.then(queue.unscheduleOp('a')).commit()).results).toMatchObject([{ deleted: 1 }]);
  const outcomes = [
    WorkOutcome.create({ kind: 'rows-held', name: Buffer.from('quorate-outbox/a'), item: 'shop', count: 1 }),
  ];
  await client.admin.rpc.write(REPORT_SERVICE, 'report', { outcomes });
}

/** Requires that consumers of both SDKs share the jobs of groups, in order and within the queue's limit. */
async function shareGroups(current: Client, old: Client, name: string): Promise<void> {
  const queues = [current, old].map((client) => client.queue<string>(name));
  const groups = ['acme', 'bolt', 'cork'];
  const numbers = Array.from({ length: 10 }, (_, at) => `${at}`);
  const runs: Job<string>[] = [];
  const consumers = new Set<Jobs>();
  const isOpen = Promise.withResolvers<void>();
  const stops = [];
  for (const queue of queues) {
    const run = (job: Job<string>): Promise<void> => {
      runs.push(job);
      consumers.add(queue);
      return isOpen.promise;
    };
    stops.push(await consume(queue, run, { globalConcurrency: 2 }));
  }
  for (const [at, value] of numbers.entries()) for (const group of groups) await queues[at % 2]?.add(value, { group });
  await expect.poll(() => [runs.length, consumers.size], PATIENT).toEqual([2, 2]);
  isOpen.resolve();
  for (const queue of queues) await expect.poll(() => queue.stats(), PATIENT).toMatchObject(EMPTY);
  for (const stop of stops.toReversed()) await stop();
  for (const group of groups)
    expect(runs.filter((job) => job.group === group).map(({ value }) => value)).toEqual(numbers);
}

async function restart(cluster: Cluster, member: ClusterMember, main: string): Promise<void> {
  await member.stop();
  await member.start(main);
  await cluster.untilSettled();
}

async function makeLeader(cluster: Cluster, member: ClusterMember): Promise<void> {
  const client = await open(member.spec.endpoint);
  const members = await client.admin.members.list();
  await client.admin.members.moveLeader(members.find(({ name }) => name === member.name)?.id ?? '');
  await expect.poll(async () => (await cluster.leadership())?.leader.name, PATIENT).toBe(member.name);
  await client.close();
}

describe.runIf(requirePeer('quorate') && needsHistory())('queues and the previous release', () => {
  it.each(['the previous release', 'this build'])(
    'share backlogs, schedules and groups during an upgrade in which %s leads first, and allow a rollback',
    { timeout: 600_000 },
    async (firstLeader) => {
      const [sdk, oldMain] = [await releasedSdk(), await buildRelease(PREVIOUS_RELEASE)];
      await withCluster({ program: 'quorate', main: oldMain, argsOf: joinIfReplaced }, async (cluster) => {
        const { leader: last, followers } = await cluster.untilSettled();
        const [first, second] = followers as [ClusterMember, ClusterMember];
        const [current, old] = [await open(first.spec.endpoint), await open(first.spec.endpoint, sdk)];
        const expectEqualHashes = async (): Promise<void> =>
          expect(new Set(Object.values((await cluster.hashes()).hashes)).size).toBe(1);
        await shareBacklog(current, old, 'old');
        await runSchedules(current, 'old-schedules');
        await useOutboxRequests(current);
        const reminders = current.queue<string>('reminders');
        await reminders.add('later', { id: 'a', delay: 600_000 });
        expect([await reminders.cancel('a'), await reminders.cancel('a')]).toEqual([true, false]);

        // The cluster is still at feature level 9. An old leader raises it for the first group, and a new leader at once.
        for (const member of [first, second]) await restart(cluster, member, quorateMain);
        for (const leader of firstLeader === 'this build' ? [first, last] : [last, first]) {
          await makeLeader(cluster, leader);
          await shareBacklog(current, old, `mixed-${leader.name}`);
          await shareGroups(current, old, `groups-${leader.name}`);
        }
        await runSchedules(current, 'mixed-schedules');
        await expectEqualHashes();

        await restart(cluster, last, quorateMain);
        await shareBacklog(current, old, 'new');
        await runSchedules(old, 'new-schedules');
        await replaceMember(cluster, last, oldMain);
        await cluster.untilSettled();
        await expectEqualHashes();
        await Promise.all([current.close(), old.close()]);
      });
    },
  );

  describe('on a current member', () => {
    const members = useMembers('quorate', 1);

    /** Opens a queue with both SDKs, and adds jobs of the group `acme`, whose IDs are their values. */
    async function queueWith(name: string, ...values: readonly string[]) {
      const [endpoint = ''] = members().endpoints;
      const client = await open(endpoint);
      const current = client.queue<string>(name);
      for (const value of values) await current.add(value, { id: value, group: 'acme' });
      return { client, current, old: (await open(endpoint, await releasedSdk())).queue<string>(name) };
    }

    const untilEmpty = (queue: Jobs): Promise<void> => expect.poll(() => queue.stats(), PATIENT).toMatchObject(EMPTY);

    it('an old consumer runs the schedules that the current SDK stores, also with a group', async () => {
      const { current, old } = await queueWith('scheduled');
      const runs: string[] = [];
      await consume(old, ({ group, value }) => runs.push(`${group} ${value}`));
      await current.schedule('grouped', EACH_SECOND, 'report', { group: 'acme' });
      await expect.poll(() => runs, PATIENT).toContain('acme report');
    });

    it('an old consumer neither removes a live limit nor loses its own', async () => {
      const { client, current, old } = await queueWith('limited');
      const stored = async (): Promise<string[]> =>
        (await client.kv.list({ prefix: 'queue/limited/limit' })).entries.map((kv) => `${kv.version}: ${kv.text()}`);
      const stop = await consume(current, () => undefined, { globalConcurrency: 3 });
      await expect.poll(stored, PATIENT).toEqual(['1: 3']);
      await consume(old, () => undefined, { globalConcurrency: 20 });
      await expect.poll(stored, PATIENT).toEqual(['3: 3']);
      await consume(current, () => undefined);
      await stop();
      await consume(old, () => undefined, { globalConcurrency: 2 });
      await current.add('a');
      await untilEmpty(current);
      await expect.poll(stored, PATIENT).toEqual(['4: 2']);
    });

    it('consumers of both SDKs keep the group of a job that outlasts a stop or is retried', async () => {
      const { client, current, old } = await queueWith('upkeep', 'a', 'b');
      const runs: string[] = [];
      const run = async ({ value, group, attempt, signal }: Job<string>): Promise<void> => {
        const count = runs.push(`${group} ${value}${attempt}`);
        if (count === 1) await once(signal, 'abort');
        if (count === 2) throw new Error('the second run fails');
      };
      const stop = await consume(current, run, { stopTimeout: 0 });
      await expect.poll(() => runs, PATIENT).toEqual(['acme a1']);
      await stop();
      await consume(old, run, { concurrency: 2, backoff: 50 });
      await untilEmpty(current);
      // The old SDK ignores the job's count of stops.
      expect(runs).toEqual(['acme a1', 'acme a1', 'acme a2', 'acme b1']);
      expect((await client.kv.list({ prefix: 'queue/upkeep/heads/' })).entries).toEqual([]);
    });

    it('a consumer of the old SDK runs a failing head before the rest of its group', async () => {
      const { client, current, old } = await queueWith('failing', 'a', 'b');
      const runs: string[] = [];
      const run = ({ value, attempt }: Job<string>): void => {
        runs.push(`${value}${attempt}`);
        if (value === 'a' && attempt <= 5) throw new RetryAfterError(attempt === 5 ? 2_000 : 0);
      };
      const stop = await consume(current, run, { backoff: 0 });
      const headKey = async () => (await client.kv.get('queue/failing/heads/acme'))?.text();
      await expect.poll(headKey, PATIENT).toContain('/failing/');
      await stop();
      await consume(old, run, { concurrency: 2 });
      await untilEmpty(current);
      expect(runs).toEqual(['a1', 'a2', 'a3', 'a4', 'a5', 'a6', 'b1']);
    });

    it('release and retryDeadLetter of the old SDK keep a job at the head of its group', async () => {
      const { current, old } = await queueWith('requeued', 'a', 'b');
      const runs: string[] = [];
      const run = async ({ value, group, signal }: Job<string>): Promise<void> => {
        const count = runs.push(`${group} ${value}`);
        if (count === 1) await once(signal, 'abort');
        if (count === 2) throw new Error('the job becomes a dead letter');
      };
      await consume(current, run, { concurrency: 2, attempts: 1 });
      await expect.poll(() => runs, PATIENT).toHaveLength(1);
      expect(await old.release('a')).toBe(true);
      await expect.poll(() => current.stats({ group: 'acme' }), PATIENT).toMatchObject({ dead: 1, ready: 1 });
      expect(await old.retryDeadLetter('a')).toBe(true);
      await untilEmpty(current);
      expect(runs).toEqual(['acme a', 'acme a', 'acme a', 'acme b']);
    });

    it.each([
      ['cancel', ['b']],
      ['release', ['a', 'b']],
    ] as const)(
      'an old consumer continues a group whose consumer has left during the hold of %s',
      async (method, next) => {
        const { current, old } = await queueWith(`held-${method}`, 'a', 'b');
        const started = Promise.withResolvers<void>();
        const stop = await consume(current, () => new Promise(() => started.resolve()), { stopTimeout: 0 });
        await started.promise;
        expect([await current[method]('a'), await current.stats()]).toMatchObject([true, { active: 1, ready: 1 }]);
        await stop();
        const runs: string[] = [];
        await consume(old, ({ value }) => runs.push(value), { concurrency: 2 });
        await untilEmpty(current);
        expect(runs).toEqual(next);
      },
    );

    it.each(['cancel', 'deleteDeadLetter'] as const)('a group continues after %s of the old SDK', async (method) => {
      const { current, old } = await queueWith(method, 'a', 'b');
      if (method === 'deleteDeadLetter') {
        const stop = await consume(current, () => Promise.reject(new Error('the job fails')), { attempts: 1 });
        await expect.poll(() => current.stats(), PATIENT).toMatchObject({ dead: 1 });
        await stop();
      }
      expect(await old[method]('a')).toBe(true);
      await current.add('c', { group: 'acme' });
      const runs: string[] = [];
      await consume(current, ({ value }) => runs.push(value), { concurrency: 2 });
      await untilEmpty(current);
      expect(runs).toEqual(['b', 'c']);
    });
  });
});
