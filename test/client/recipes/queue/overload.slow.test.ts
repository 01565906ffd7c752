import { expect, it, vi } from 'vitest';
import { z } from 'zod';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { startWithClients, waitFor } from '../../fixture.ts';
import { advanceExactly, leaderOf } from '../../fixture-internals.ts';

it.each([1, 2])(
  'unawaited adds keep the order of their groups while the member refuses with TOO_MANY_REQUESTS (seed %d)',
  async (seed) => {
    const { cluster, client, other } = await startWithClients({ seed });
    const queue = client.queue('jobs', { value: z.number() });
    await cluster.advanceUntil(queue.add(0, { group: 'g0' }));
    const { node } = leaderOf(cluster);
    const propose = node.propose.bind(node);
    const random = seededRandom(seed);
    let refusals = 0;
    const overload = vi.spyOn(node, 'propose').mockImplementation((command, ...rest) => {
      if (command.kind !== 'txn' || random.below(4) > 0) return propose(command, ...rest);
      refusals += 1;
      throw new QuorateError('TOO_MANY_REQUESTS', 'the member is overloaded');
    });
    const jobs = Array.from({ length: 200 }, (_, job) => job);
    const adds = [];
    for (const job of jobs.slice(1)) {
      adds.push(queue.add(job, { group: `g${job % 3}`, timeout: 25_000 }));
      // Some jobs share a transaction, and others are sent while earlier ones are in flight or wait for their retry.
      if (random.below(4) === 0) await advanceExactly(cluster, random.below(10) / 4);
    }
    await cluster.advanceUntil(Promise.all(adds));
    overload.mockRestore();
    expect(refusals).toBeGreaterThan(3);

    const started: number[] = [];
    void other.queue('jobs', { value: z.number() }).process(({ value }) => started.push(value), { concurrency: 3 });
    await waitFor(cluster, () => started.length === jobs.length);
    const byGroup = (values: readonly number[]) => values.toSorted((a, b) => (a % 3) - (b % 3));
    expect(byGroup(started)).toEqual(byGroup(jobs));
  },
);
