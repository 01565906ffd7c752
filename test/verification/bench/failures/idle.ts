/** The `idle` benchmark: the CPU time that idle clients cost a member, and whether they keep their locks if it freezes. */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { RemoteProcess } from '../../../harness/remote-process.js';
import { cpuMicrosOf, invalidResult } from '../lineup.js';
import { verdict } from '../report.js';
import type { IdleRequest } from './idle-clients.js';
import { openRoute } from './routes.js';
import type { Role, RouteName, Selection } from './selection.js';
import { Testbed } from './testbed.js';

type Processes = readonly RemoteProcess<IdleRequest>[];
/** CPU time in ms per second. For the followers, it is their mean. */
type Cost = Readonly<Record<Role, number>>;

const PROCESSES = 4;
const SETTLE_MS = 10_000;
/** Longer than the TTL, even if a new leader restarts it. */
const FROZEN_MS = 15_000;
const RATIO_MAX = 1.5;

export async function runIdle({ subjects, roles, routes }: Selection, clients: number, seconds: number): Promise<void> {
  for (const route of routes) {
    const title = `${clients} idle clients, ${route}`;
    let baseline: Cost | undefined;
    for (const subject of subjects) {
      await Testbed.run(subject, {}, async (testbed) => {
        const processes = await startClients(testbed, route, clients);
        await delay(SETTLE_MS);
        const cost = await measureCost(testbed, seconds);
        const { lost } = await countLost(processes);
        if (lost > 0) throw invalidResult(subject.name, `${lost} locks were lost without a fault`);
        console.log(
          `${title}, ${subject.name}: CPU ms/s of the leader ${cost.leader.toFixed(0)}, of a follower ${cost.follower.toFixed(0)}`,
        );
        if (subject.name === 'baseline') return void (baseline = cost);
        if (baseline !== undefined) printRatios(title, cost, baseline);
        for (const role of roles) {
          await delay(SETTLE_MS);
          console.log(await freeze(testbed, processes, role, title));
        }
      });
    }
  }
}

async function startClients(testbed: Testbed, route: RouteName, count: number): Promise<Processes> {
  const target = { checkout: testbed.subject.checkout, endpoints: (await openRoute(route, testbed)).endpoints() };
  let started = 0;
  const start = async (): Promise<Processes[number]> => {
    const child = new RemoteProcess<IdleRequest>(join(import.meta.dirname, 'idle-clients.ts'));
    testbed.defer(() => child.end('SIGKILL'));
    while (started < count) await child.call({ kind: 'add', ...target, name: `idle/${(started += 1)}` });
    return child;
  };
  return Promise.all(Array.from({ length: PROCESSES }, start));
}

async function measureCost({ cluster, subject }: Testbed, seconds: number): Promise<Cost> {
  const { leader, followers, term } = await cluster.untilLeadership();
  const meanOf = async (members: typeof followers): Promise<number> => {
    const pids = members.map((member) => member.process.pid);
    const before = await cpuMicrosOf({ pids });
    await delay(seconds * 1_000);
    return ((await cpuMicrosOf({ pids })) - before) / 1_000 / seconds / pids.length;
  };
  const costs = await Promise.all([meanOf([leader]), meanOf(followers)]);
  if ((await cluster.untilLeadership()).term !== term) throw invalidResult(subject.name, 'the leader changed');
  return { leader: costs[0], follower: costs[1] };
}

function printRatios(title: string, cost: Cost, baseline: Cost): void {
  for (const role of ['leader', 'follower'] as const) {
    const ratio = cost[role] / baseline[role];
    console.log(
      verdict(ratio <= RATIO_MAX, `${title}, ${role} CPU time / baseline: at most ${RATIO_MAX}: ${ratio.toFixed(2)}`),
    );
  }
}

async function freeze(testbed: Testbed, processes: Processes, role: Role, title: string): Promise<string> {
  const victim = await testbed.memberWith(role);
  const watches = await testbed.watchesOn(victim);
  victim.pause();
  await delay(FROZEN_MS);
  victim.resume();
  const { held, lost } = await countLost(processes);
  return verdict(lost === 0, `${title}, ${role} frozen: ${lost} of ${held} locks lost; it served ${watches} watches`);
}

/** Returns the number of locks that were held at the last call, and how many of them are lost. */
async function countLost(processes: Processes): Promise<{ readonly held: number; readonly lost: number }> {
  const total = { held: 0, lost: 0 };
  for (const child of processes) {
    const { held, lost } = await child.call<typeof total>({ kind: 'countLost' });
    total.held += held;
    total.lost += lost;
  }
  return total;
}
