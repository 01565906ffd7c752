/** The faults of the `fleet` benchmark. */
import { setTimeout as delay } from 'node:timers/promises';
import type { ClusterMember, Leadership } from '../../../harness/cluster.ts';
import type { Fleet } from './fleet.ts';

/** The time between one member's return and the next member's stop. */
const ROLLING_PAUSE_MS = 2_000;

export interface Injected {
  /** The `performance.now()` from which the recovery time counts. */
  readonly atMs: number;
  /** Ends a fault that lasts for the whole measurement. */
  readonly repair?: () => Promise<void>;
}

export const FAULTS = {
  kill: (_, { leader }) => kill(leader),
  'kill-follower': (_, { followers }) => kill(followers[0] as ClusterMember),
  async rolling({ cluster }, { leader, followers }) {
    for (const member of followers) {
      await member.stop();
      await member.start();
      await cluster.untilSettled();
      await delay(ROLLING_PAUSE_MS);
    }
    await leader.stop();
    const atMs = performance.now();
    await leader.start();
    return { atMs };
  },
  async restart({ cluster: { members } }) {
    const atMs = Math.min(...members.map((member) => member.kill()));
    await Promise.all(members.map((member) => member.exited().then(() => member.start())));
    return { atMs };
  },
  async proxy(fleet) {
    const atMs = performance.now();
    await fleet.restartProxy();
    return { atMs };
  },
  'freeze-leader': async (_, { leader }) => freeze(leader),
  'freeze-follower': async (_, { followers }) => freeze(followers[0] as ClusterMember),
} satisfies Record<string, (fleet: Fleet, leadership: Leadership) => Promise<Injected>>;

export type Fault = keyof typeof FAULTS;

async function kill(member: ClusterMember): Promise<Injected> {
  const atMs = member.kill();
  await member.exited();
  return { atMs, repair: () => member.start() };
}

function freeze(member: ClusterMember): Injected {
  member.pause();
  return { atMs: performance.now(), repair: async () => member.resume() };
}
