/** A cluster on virtual time for the tests of registries, partitions, queues and feeds. */
import { AS_MEMBER } from '../../../server/member/member.js';
import { isExploring } from '../../harness/seed.js';
import { DataCluster } from './data/data-cluster.js';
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
  const { node, kv } = cluster.nodes.member(cluster.nodes.ids[0] ?? 0n);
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
    alarm: (change: 'raise' | 'clear', type: 'noSpace' | 'corrupt') =>
      cluster.run(kv.admin.changeAlarm({ change, alarm: { member: node.id, type, isOwn: false } }, AS_MEMBER)),
    sleep: (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimer(resolve, ms)),
    /** Returns the log commands that are applied during `work` and the next `ms`. */
    commandsOf: async (ms: number, work: () => unknown = () => undefined): Promise<number> => {
      const before = commands;
      await cluster.run(Promise.resolve(work()));
      await cluster.clock.advance(ms);
      return commands - before;
    },
  };
}
