/** Groups whose head keeps failing, as while a dependency is down. */
import { describe, expect, it } from 'vitest';
import { type Job, type ProcessOptions, put, RetryAfterError } from '../../../../client/index.ts';
import { encodeJob, PAYLOAD_BYTES_MAX, tryDecodeJob } from '../../../../common/recipes/queue.ts';
import { JOB_BYTES_MAX } from '../../../../server/state/txn/queue-writer.ts';
import { errorOf, never, startWithClients } from '../../fixture.ts';

const SECOND = 1_000;
const HOUR = 3_600 * SECOND;
const EMPTY = { ready: 0, delayed: 0, active: 0, dead: 0 };
/** With the default backoff, the fifth error occurs after 15 s, and the sixth after 31 s. */
const FIVE_ERRORS_MS = 20 * SECOND;

const refuse = (): never => {
  throw new Error('connection refused');
};

/** The first letter of a job is its group, and the job is its own ID. `dependency.call` decides how the jobs of `a` end. */
async function start(options: ProcessOptions = {}, maxDepth = 100) {
  const { cluster, client, other } = await startWithClients({ members: 1 });
  const queue = other.queue<string>('jobs', { maxDepth });
  const dependency = { call: refuse as () => unknown };
  const done: string[] = [];
  const run = async ({ group, value }: Job<string>): Promise<void> => {
    if (group === 'a') await dependency.call();
    if (group === 'h') await never();
    done.push(value);
  };
  const add = (id: string) => queue.add(id, { id, group: id.charAt(0) });
  for (const id of ['a0', 'a1']) await add(id);
  void client.queue<string>('jobs').process(run, options);
  return { cluster, other, queue, dependency, done, add };
}

describe('without the option attempts, a group', () => {
  it('continues in order after its dependency was down for 20 s', async () => {
    const { cluster, queue, dependency, done, add } = await start();
    await cluster.advance(20 * SECOND);
    await add('a2');
    await add('b0');
    dependency.call = () => undefined;
    await cluster.advance(20 * SECOND);
    expect([done, await queue.stats()]).toMatchObject([['b0', 'a0', 'a1', 'a2'], EMPTY]);
  });

  it('gets a dead letter after 100 errors', { tags: 'expensive' }, async () => {
    const { cluster, queue } = await start({ backoff: 0 });
    await cluster.advance(10 * SECOND);
    expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([{ id: 'a0', attempts: 100 }]);
  });
});

describe('a job that keeps failing at the head of its group', () => {
  it.each([
    ['retryDeadLetter', ['a0', 'a1']],
    ['deleteDeadLetter', ['a1']],
    ['cancel', ['a1']],
  ] as const)('lets the group continue at once after %s', async (method, expected) => {
    const { cluster, queue, dependency, done } = await start();
    await cluster.advance(FIVE_ERRORS_MS);
    dependency.call = () => undefined;
    expect(await queue[method]('a0')).toBe(true);
    await cluster.advance(100);
    expect([done, await queue.stats()]).toMatchObject([expected, EMPTY]);
  });

  it('is the only job besides dead letters that retryDeadLetter and deleteDeadLetter change', async () => {
    const { cluster, queue } = await start();
    await queue.add('', { id: 'reminder', group: 'a', delay: HOUR });
    await cluster.advance(10 * SECOND);
    for (const id of ['a0', 'a1', 'reminder', 'unknown'])
      expect([await queue.retryDeadLetter(id), await queue.deleteDeadLetter(id)]).toEqual([false, false]);
  });

  it('can be deleted, but not retried, while it runs', async () => {
    const { cluster, queue, dependency } = await start();
    await cluster.advance(FIVE_ERRORS_MS);
    dependency.call = never;
    await cluster.advance(FIVE_ERRORS_MS);
    expect([await queue.retryDeadLetter('a0'), await queue.deleteDeadLetter('a0')]).toEqual([false, true]);
  });

  it.each(['delayed', 'ready', 'active'])('leaves half of the queue to other groups while it is %s', async (state) => {
    const { cluster, other, queue, dependency, add } = await start({}, 10);
    await cluster.advance(FIVE_ERRORS_MS);
    if (state === 'ready') await add('h0');
    if (state === 'active') dependency.call = never;
    if (state !== 'delayed') await cluster.advance(FIVE_ERRORS_MS);
    const counts = { delayed: Number(state === 'delayed'), active: Number(state === 'active') };
    expect(await queue.stats({ group: 'a' })).toMatchObject(counts);
    const burst = await cluster.advanceUntil(Promise.allSettled(['a2', 'a3', 'a4', 'a5', 'a6', 'a7'].map(add)));
    expect(burst.filter(({ status }) => status === 'fulfilled')).toHaveLength(state === 'ready' ? 3 : 4);
    const txn = other.txn().then(put('order', 'paid'), await queue.addOp('', { group: 'a' }));
    expect(await errorOf(cluster, txn.commit())).toMatchObject({
      code: 'QUEUE_FULL',
      message: expect.stringContaining('blocks the group "a", and the queue has 6 jobs, more than half of 10'),
    });
    expect(await add('a1')).toMatchObject({ added: false });
    expect(await add('b0')).toMatchObject({ added: true });
  });

  it('limits its group only from the fifth error, and until it has succeeded', async () => {
    const { cluster, queue, dependency, add } = await start({}, 10);
    await cluster.advance(10 * SECOND);
    for (const id of ['a2', 'a3', 'a4', 'a5', 'a6']) await add(id);
    await cluster.advance(10 * SECOND);
    expect(await errorOf(cluster, add('a7'))).toMatchObject({ code: 'QUEUE_FULL' });
    dependency.call = () => void (dependency.call = never);
    await cluster.advance(FIVE_ERRORS_MS);
    expect([await add('a7'), await queue.stats()]).toMatchObject([{ added: true }, { active: 1, ready: 6 }]);
  });

  it('limits its group without a backoff too', async () => {
    const { cluster, dependency, add } = await start({ backoff: 0 }, 3);
    let errors = 0;
    dependency.call = () => ((errors += 1) > 5 ? never() : Promise.reject(new RetryAfterError(0)));
    await cluster.advance(SECOND);
    expect(await errorOf(cluster, add('a2'))).toMatchObject({ code: 'QUEUE_FULL' });
  });

  it("fits into the server's limit with the longest fields and error", () => {
    const consumers = Array.from({ length: 64 }, (_, at) => `${at}`.padStart(20, '0'));
    const job = { id: '\0'.repeat(128), groupId: 'a', failures: 99, losses: 19, blockedAt: Number.MAX_SAFE_INTEGER };
    const large = { ...job, lastError: '\0'.repeat(1_000), payload: Buffer.alloc(PAYLOAD_BYTES_MAX - 1) };
    expect(encodeJob({ ...large, failedOn: consumers, rejectedBy: consumers }).length).toBeLessThan(JOB_BYTES_MAX);
    expect(tryDecodeJob(encodeJob(large))?.lastError).toHaveLength(500);
  });
});
