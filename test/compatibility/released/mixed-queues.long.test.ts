/** Batches, groups, limits and schedules of queues beside the members and the SDK of the previous release. */
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, type Job, type ProcessOptions, put, type Queue } from '../../../client/index.js';
import { silentLogger } from '../../../client/lib/logger.js';
import { type Cluster, type ClusterMember, withCluster } from '../../harness/cluster.js';
import { quorateMain, requirePeer, useMembers } from '../../harness/etcd.js';
import { buildRelease, needsHistory, PREVIOUS_RELEASE, releasedSdk } from './old-release.js';

const PATIENT = { timeout: 60_000 };
const BACKLOG = 600;
const EMPTY = { ready: 0, delayed: 0, active: 0, dead: 0 };
const EACH_SECOND = { every: 1_000 };
const UNSUPPORTED = { code: 'UNSUPPORTED', outcome: 'notApplied' };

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

/** Ends with a write, which would hang behind a gap in the session's sequence numbers. */
async function expectUnsupported({ spec }: ClusterMember): Promise<void> {
  const client = await open(spec.endpoint);
  const queue = client.queue<string>('refused');
  const adds = await Promise.allSettled(['a', 'b', 'c'].map((value) => queue.add(value, { group: 'acme' })));
  expect(adds).toMatchObject(adds.map(() => ({ reason: UNSUPPORTED })));
  const txn = client.txn().then(put('queue/refused-beside', ''), await queue.addOp('a', { group: 'acme' }));
  await expect(txn.commit()).rejects.toMatchObject(UNSUPPORTED);
  await expect(queue.schedule('a', EACH_SECOND, 'a', { group: 'acme' })).rejects.toMatchObject(UNSUPPORTED);
  await expect(queue.process(() => undefined, { globalConcurrency: 1 })).rejects.toMatchObject(UNSUPPORTED);
  await expect.poll(async () => (await client.kv.list({ prefix: 'queue/refused' })).entries, PATIENT).toEqual([]);
  await client.kv.put('k', 'v');
  await client.close();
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
  it('share a backlog during an upgrade, refuse groups until its end, and allow a rollback', {
    timeout: 600_000,
  }, async () => {
    const [sdk, oldMain] = [await releasedSdk(), await buildRelease(PREVIOUS_RELEASE)];
    await withCluster({ program: 'quorate', main: oldMain }, async (cluster) => {
      const [first, second, last] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
      const [current, old] = [await open(first.spec.endpoint), await open(first.spec.endpoint, sdk)];
      await shareBacklog(current, old, 'old');
      await runSchedules(current, 'old-schedules');
      await expectUnsupported(first);

      for (const member of [first, second]) await restart(cluster, member, quorateMain);
      for (const leader of [last, first]) {
        await makeLeader(cluster, leader);
        for (const member of cluster.members) await expectUnsupported(member);
      }
      await shareBacklog(current, old, 'mixed');
      await runSchedules(current, 'mixed-schedules');
      expect(new Set(Object.values((await cluster.hashes()).hashes)).size).toBe(1);

      await restart(cluster, last, quorateMain);
      await shareBacklog(current, old, 'new');
      await runSchedules(current, 'new-schedules');
      // A member of the previous release exits if the feature level is above 9.
      await restart(cluster, last, oldMain);
      expect(new Set(Object.values((await cluster.hashes()).hashes)).size).toBe(1);
      await Promise.all([current.close(), old.close()]);
    });
  });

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

    it('a grouped add is refused while an old consumer is registered', async () => {
      const { current, old } = await queueWith('registered');
      const stop = await consume(old, () => undefined);
      await expect(current.add('a', { id: 'a', group: 'acme' })).rejects.toMatchObject(UNSUPPORTED);
      await stop();
      expect(await current.add('a', { id: 'a', group: 'acme' })).toEqual({ id: 'a', added: true });
      expect(await current.stats()).toEqual({ ...EMPTY, ready: 1, consumers: 0 });
    });

    it('schedules continue beside an old consumer that has joined later and is the oldest', async () => {
      const { current, old } = await queueWith('scheduled');
      await current.schedule('plain', EACH_SECOND, 'plain');
      await current.schedule('grouped', EACH_SECOND, 'grouped', { group: 'acme' });
      const jobs: { readonly consumer: string; readonly job: Job<string> }[] = [];
      const runs = (): string[] => jobs.map(({ consumer, job }) => `${consumer} ${job.value}`);
      const stopOld = await consume(old, (job) => jobs.push({ consumer: 'old', job }));
      await consume(current, (job) => jobs.push({ consumer: 'current', job }));
      await expect.poll(() => jobs.length, PATIENT).toBeGreaterThan(1);
      expect(runs().filter((run) => run.endsWith('grouped'))).toEqual([]);
      await expect(current.schedule('new', EACH_SECOND, 'new')).rejects.toMatchObject(UNSUPPORTED);
      expect(await current.schedule('plain', EACH_SECOND, 'plain')).toEqual({ next: expect.any(Date) });
      await stopOld();
      await expect.poll(runs, PATIENT).toEqual(expect.arrayContaining(['current grouped', 'current plain']));
      expect(new Set(jobs.map(({ job }) => job.id)).size).toBe(jobs.length);
    });

    it('an old consumer gets no job of a queue with a limit', async () => {
      const { client, current, old } = await queueWith('limited');
      const runs: string[] = [];
      await consume(old, () => runs.push('old'), { concurrency: 4 });
      await consume(current, () => runs.push('current'), { globalConcurrency: 2 });
      await expect.poll(() => client.kv.get('queue/limited/limit'), PATIENT).not.toBeNull();
      for (const queue of [old, current, old, current]) await queue.add('job');
      await untilEmpty(current);
      expect(runs).toEqual(['current', 'current', 'current', 'current']);
    });

    it('an old consumer gets no job of a group, and its upkeep keeps the group of a lost or retried job', async () => {
      const { client, current, old } = await queueWith('upkeep', 'a', 'b');
      const runs: string[] = [];
      // The oldest consumer does the upkeep.
      await consume(old, ({ value }) => runs.push(`old ${value}`), { concurrency: 4 });
      const run = async ({ value, group, attempt, signal }: Job<string>): Promise<void> => {
        runs.push(`${group} ${value}${attempt}`);
        if (value === 'a' && attempt === 1) await once(signal, 'abort');
        if (value === 'a' && attempt === 2) throw new Error('the second attempt fails');
      };
      const stop = await consume(current, run, { stopTimeout: 0 });
      await expect.poll(() => runs, PATIENT).toEqual(['acme a1']);
      await stop();
      await consume(current, run, { concurrency: 2, backoff: 50 });
      await untilEmpty(current);
      expect(runs).toEqual(['acme a1', 'acme a2', 'acme a3', 'acme b1']);
      expect((await client.kv.list({ prefix: 'queue/upkeep/heads/' })).entries).toEqual([]);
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

    it.each(['cancel', 'deleteDeadLetter'] as const)(
      'a consumer repairs a group after %s of the old SDK',
      async (method) => {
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
      },
    );
  });
});
