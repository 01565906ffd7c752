/** The `failures` benchmark: what an application observes while one member of three fails. See ../README.md. */
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import type { ClusterMember } from '../../../harness/cluster.ts';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { RemoteProcess } from '../../../harness/remote-process.ts';
import type { Schedule } from '../compare.ts';
import { invalidResult } from '../lineup.ts';
import { Application } from './application.ts';
import { startEtcdClients } from './etcd-application.ts';
import { type Fault, inject } from './faults.ts';
import { HEADER, lineOf, type Row, type Sample, verdictOf } from './gap-table.ts';
import { type Activity, type Gap, GROUP_SIZE, type Observation } from './observation.ts';
import type { ProbeRequest } from './probe.ts';
import { openRoute } from './routes.ts';
import type { Role, Route, RouteName, Selection } from './selection.ts';
import { addressOf, Testbed } from './testbed.ts';

/** The fault comes after a random part of this time, so that it has no fixed phase to heartbeats and renewals. */
const JITTER_MS = 1_000;
/** How often a round is set up, if an election disturbs it before the fault. */
const SETUPS_MAX = 3;

export async function runGaps(
  { subjects, roles, routes }: Selection,
  faults: readonly Fault[],
  { rounds, seconds }: Schedule,
): Promise<void> {
  console.log(HEADER);
  const verdicts = [];
  const cases = faults.flatMap((fault) =>
    roles.flatMap((role) => subjects.map((subject) => ({ fault, role, subject }))),
  );
  for (const { fault, role, subject } of cases) {
    const isSecure = fault === 'vanished-tls';
    if (isSecure && (subject.name === 'etcd' || role !== roles[0])) continue;
    const results: (readonly Sample[])[] = [];
    for (let setups = 0; results.length < rounds; setups += 1) {
      if (setups >= rounds * SETUPS_MAX) throw invalidResult(subject.name, 'the leader keeps changing without a fault');
      const result = await Testbed.run(subject, { isSecure }, (testbed) =>
        measure(testbed, routes, role, fault, seconds),
      );
      if (result !== undefined) results.push(result);
    }
    for (const [index, route] of routes.entries()) {
      const row: Row = {
        role,
        fault,
        system: subject.name,
        route,
        samples: results.flatMap((each) => each[index] ?? []),
      };
      console.log(lineOf(row));
      if (subject.name === 'quorate') verdicts.push(verdictOf(row));
    }
  }
  console.log(`\n${verdicts.join('\n')}`);
}

/** Returns one sample per route, or undefined if the leader changed before the fault. */
async function measure(
  testbed: Testbed,
  names: readonly RouteName[],
  role: Role,
  fault: Fault,
  seconds: number,
): Promise<readonly Sample[] | undefined> {
  const { term } = await testbed.cluster.untilLeadership();
  const victim = await testbed.memberWith(role);
  const probe = await startProbe(testbed, victim);
  const routes = new Map<RouteName, Route>();
  for (const name of names) routes.set(name, await openRoute(name, testbed));
  const observations = await startClients(testbed, routes, victim);
  await delay(Math.random() * JITTER_MS);
  if ((await testbed.cluster.untilLeadership()).term !== term) return undefined;

  const stalls = monitorEventLoopDelay();
  stalls.enable();
  const from = monotonicMs();
  await inject(fault, victim, testbed);
  await delay(seconds * 1_000);
  const to = monotonicMs();
  stalls.disable();
  const cluster = await probe.call<Gap>({ kind: 'gap', from, to });
  return observations.map(({ progress, locks, failures }) => {
    const gapsOf = (activity: Activity) => progress[activity].map((each) => each.longestGap(from, to));
    return {
      cluster,
      gaps: { writes: gapsOf('writes'), handovers: gapsOf('handovers'), watches: gapsOf('watches') },
      areLocksLost: locks.map((isLost) => isLost()),
      failures: [...failures],
      stallMs: stalls.max / 1e6,
    };
  });
}

async function startProbe(testbed: Testbed, victim: ClusterMember): Promise<RemoteProcess<ProbeRequest>> {
  const probe = new RemoteProcess<ProbeRequest>(join(import.meta.dirname, 'probe.ts'));
  testbed.defer(() => probe.end('SIGKILL'));
  const endpoints = testbed.cluster.members.filter((member) => member !== victim).map(({ spec }) => spec.endpoint);
  await probe.call({ kind: 'start', endpoints, login: testbed.security.auth });
  return probe;
}

async function startClients(
  testbed: Testbed,
  routes: ReadonlyMap<RouteName, Route>,
  victim: ClusterMember,
): Promise<readonly Observation[]> {
  if (testbed.subject.name === 'etcd')
    return Promise.all([...routes.values()].map((route) => startEtcdClients(route, testbed, victim)));
  const applications = [...routes].map(([name, route]) => new Application(name, route, testbed));
  await Promise.all(applications.map((each) => each.startUnpinned()));
  const before = await testbed.watchesOn(victim);
  await Promise.all(applications.map((each) => each.startPinned(addressOf(victim))));
  const [pinned, expected] = [(await testbed.watchesOn(victim)) - before, routes.size * GROUP_SIZE];
  if (pinned !== expected) console.log(`warning: the member that fails next gained ${pinned} watches, not ${expected}`);
  return applications.map(({ observation }) => observation);
}
