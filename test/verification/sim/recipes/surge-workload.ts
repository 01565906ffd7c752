/**
 * The workload of surge deploys: a new partition worker starts before an old one stops. Once the cluster is healthy, the
 * partitions of a stopped worker must have new owners long before `rebalanceDelay` has passed.
 */
import type { Partition } from '../../../../client/index.ts';
import { decodeWorker } from '../../../../common/recipes/sets.ts';
import { chance, pick } from '../workload/draw.ts';
import type { MakeWorkload, WorkloadDeps } from '../world/workload-deps.ts';
import { Deployment, type Program, sleep } from './deployment.ts';
import { PARTITIONS, WorkChecks } from './work-checks.ts';

const TTL_MS = 2_000;
const REBALANCE_DELAY_MS = 4_000;
/** How long an old worker runs beside its replacement. The longest time exceeds `rebalanceDelay`. */
const OVERLAPS_MS = [200, 1_000, 5_500] as const;
/** In a healthy cluster, the longest time for which a partition has no owner in the log. */
const GAP_MS_MAX = 1_500;
const SETTLE_MS = 30_000;

export const makeSurgeWorkload: MakeWorkload = (_plan, deps) => {
  const { clock, random } = deps;
  const deployment = new Deployment(deps);
  const checks = new WorkChecks(deps, deployment.findings);
  const program = partitionWorker(checks);
  const size = pick(random, [2, 3, PARTITIONS]);
  let isQuiet = false;
  let deploying = Promise.resolve();

  const startWorkers = (length: number): Promise<unknown> =>
    Promise.all(Array.from({ length }, () => deployment.start(program)));
  const replaceOldest = async (): Promise<void> => {
    const oldest = [...deployment.pods.keys()].slice(0, pick(random, [1, 2]));
    await startWorkers(oldest.length);
    await sleep(clock, pick(random, OVERLAPS_MS));
    for (const pod of oldest) await deployment.stop(pod, chance(random, 25));
  };
  const deployUntilQuiet = async (): Promise<void> => {
    await startWorkers(size);
    for (;;) {
      if (isQuiet) return;
      await replaceOldest();
    }
  };
  const settle = (): Promise<void> =>
    deployment.expectWithin(SETTLE_MS, 'progress-partitions-unsettled', () =>
      checks.stateAt('partitions/p/workers/').size === size
        ? checks.unsettledPartitions([...deployment.pods.keys()].map(({ args }) => args.process))
        : `the log does not have ${size} workers`,
    );
  /** A worker stores 0 until it has seen a stable set. After many failed dials, its watch can take several seconds to resume. */
  const awaitExpected = (): Promise<void> =>
    deployment.expectWithin(SETTLE_MS, 'progress-partitions-unsettled', () => {
      const records = [...checks.stateAt('partitions/p/workers/').values()];
      const isNew = records.some((text) => decodeWorker(text)?.expected === 0);
      return isNew ? 'a worker has not learned how many workers to expect' : undefined;
    });

  return {
    drainMs: 2 * SETTLE_MS,
    start: () => void (deploying = deployUntilQuiet()),
    quiet: () => void (isQuiet = true),
    async proveLive() {
      await deploying;
      await deployment.recover();
      await settle();
      // The workers learn how many of them to expect.
      await sleep(clock, 1.5 * REBALANCE_DELAY_MS);
      await awaitExpected();
      await settle();
      const stopChecking = checkGaps(deps, deployment, checks);
      for (let count = 0; count < 2; count += 1) await replaceOldest();
      await settle();
      stopChecking();
      deployment.tally.add('surge deploys checked');
      await deployment.stopAll();
    },
    async judge() {
      checks.judge();
      return deployment.findings.all;
    },
    get counts() {
      return deployment.counts;
    },
  };
};

function partitionWorker(checks: WorkChecks): Program {
  return (pod) => {
    const { client, process, random } = pod.args;
    const own = async (partition: Partition): Promise<void> => {
      const owner = { process, partition };
      checks.owners.add(owner);
      checks.checkOwners();
      pod.onEnd.push(() => checks.owners.delete(owner));
      if (!partition.signal.aborted)
        await new Promise((resolve) => partition.signal.addEventListener('abort', resolve));
      await pod.sleep(random.below(200));
      checks.owners.delete(owner);
    };
    return client.partitions('p', { count: PARTITIONS, rebalanceDelay: REBALANCE_DELAY_MS }).run(own, { ttl: TTL_MS });
  };
}

/** Reports a partition that stays without an owner, until the returned function is called. */
function checkGaps({ clock }: WorkloadDeps, { findings, pods }: Deployment, checks: WorkChecks): () => void {
  const ownedAt = Array.from({ length: PARTITIONS }, () => clock.now());
  const check = (): void => {
    const state = checks.stateAt('partitions/p/');
    // A killed worker gets a share of the free partitions until its lease expires.
    const hasDeadWorker = checks.stateAt('partitions/p/workers/').size > pods.size;
    for (const [index, at] of ownedAt.entries()) {
      if (hasDeadWorker || state.has(`partitions/p/owners/${index}`)) ownedAt[index] = clock.now();
      else if (clock.now() - at > GAP_MS_MAX)
        return findings.add('progress-partition-gap', `partition ${index} has had no owner for ${GAP_MS_MAX} ms`);
    }
    timer = clock.setTimer(check, 100);
  };
  let timer = clock.setTimer(check, 0);
  return () => timer.cancel();
}
