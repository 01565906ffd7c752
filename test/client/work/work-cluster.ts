/** A cluster on virtual time for the tests of registries, partitions, queues and feeds. */
import { isExploring } from '../../harness/seed.js';
import { DataCluster } from '../recipes/data-cluster.js';
import { SLOW_TICKS } from '../sdk-cluster.js';

/** Longer than every lease, session and timeout. A simulated hour takes seconds, so only `npm run explore` waits that long. */
export const OUTAGE_MS = isExploring ? 3_600_000 : 400_000;

export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => (signal.aborted ? resolve() : signal.addEventListener('abort', () => resolve())));
}

export const never = (): Promise<never> => new Promise(() => undefined);

export async function openCluster() {
  const opened = await DataCluster.open(1, SLOW_TICKS);
  const { cluster } = opened;
  const node = cluster.nodes.member(cluster.nodes.ids[0] ?? 0n).node;
  let commands = 0;
  const apply = node.machine.apply.bind(node.machine);
  node.machine.apply = (command, ...rest) => {
    // The leader advances the cluster time, and each client renews its session, whatever recipes they use.
    // A session's write is applied in a nested call, without its stamp.
    if (rest[2] === undefined && !['clusterTime', 'void', 'raiseLevel'].includes(command.kind)) commands += 1;
    return apply(command, ...rest);
  };
  return {
    ...opened,
    sleep: (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimer(resolve, ms)),
    /** Returns the log commands that are applied during `work` and the next `ms`. */
    async commandsOf(ms: number, work: () => unknown = () => undefined): Promise<number> {
      const before = commands;
      await cluster.run(Promise.resolve(work()));
      await cluster.clock.advance(ms);
      return commands - before;
    },
  };
}
