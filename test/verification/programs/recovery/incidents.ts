/** Plays the incidents of a plan, and adds the jobs that meet them. */
import { type Fleet, SHORT, type Task } from './fleet.ts';
import { type Deploy, durationOf, type Incident, REPLACEMENT_MS } from './plan.ts';

export const LONG_JOB_MS = 90_000;
/** The limit of a canary ends a minute after its lease. */
export const LIMIT_ENDS_MS = 80_000;
/** The short jobs of each incident. They are spread over the incident and its aftermath. */
const SHORT_JOBS = 12;
const AFTERMATH_MS = 20_000;
/** A new process runs beside the old one for this long. */
const OVERLAP_MS = 2_000;

export type Add = (id: string, task: Task, group?: string) => void;

/** An action, and its time from the start of its incident. */
type Step = readonly [after: number, action: () => void];

/** Advances the time until the last incident and its aftermath have ended. */
export async function playIncidents(fleet: Fleet, add: Add): Promise<void> {
  const { cluster, plan } = fleet;
  const agenda = plan.incidents.flatMap((incident) =>
    [...stepsOf(fleet, incident, add), ...shortJobs(fleet, incident, add)].map(([after, action]) => ({
      at: cluster.now + incident.at + after,
      action,
    })),
  );
  for (const { at, action } of agenda.sort((a, b) => a.at - b.at)) {
    await cluster.advance(Math.max(0, at - cluster.now));
    action();
  }
}

function shortJobs({ plan }: Fleet, incident: Incident, add: Add): Step[] {
  const gapMs = Math.ceil((durationOf(plan, incident) + AFTERMATH_MS) / (SHORT_JOBS - 1));
  const groups = [undefined, 'acme', undefined, 'bolt'];
  return Array.from({ length: SHORT_JOBS }, (_, index) => [
    index * gapMs,
    () => add(`${incident.kind}-${index}`, SHORT, groups[index % groups.length]),
  ]);
}

function stepsOf(fleet: Fleet, incident: Incident, add: Add): Step[] {
  if (incident.kind === 'deploy') return deploySteps(fleet, incident, add);
  let repair: () => void;
  return [
    [0, () => void (repair = inject(fleet, incident))],
    [incident.ms, () => repair()],
  ];
}

function deploySteps(fleet: Fleet, { rounds, longJobs, closeTimeout, ignoresSignal }: Deploy, add: Add): Step[] {
  const { processes } = fleet.plan;
  const task: Task = { kind: 'long', ms: LONG_JOB_MS, ignoresSignal };
  const steps: Step[] = [];
  for (let job = 0; job < longJobs; job += 1)
    steps.push([0, () => add(`long-${job}`, task, job % 2 === 1 ? `tenant-${job}` : undefined)]);
  for (let old = 0; old < rounds * processes; old += 1) {
    const after = old * REPLACEMENT_MS + OVERLAP_MS;
    steps.push([after, () => fleet.start(`p${old + processes}`)]);
    steps.push([after + OVERLAP_MS, () => fleet.stop(`p${old}`, closeTimeout)]);
  }
  return steps;
}

/** Starts an incident, and returns the function that ends it. */
function inject(fleet: Fleet, incident: Exclude<Incident, Deploy>): () => void {
  const { cluster } = fleet;
  const excuseWaits = (): void => {
    fleet.mayWaitUntil = Math.max(fleet.mayWaitUntil, cluster.now) + incident.ms + LIMIT_ENDS_MS;
  };
  switch (incident.kind) {
    case 'dependency':
      cluster.note(`the dependency is down for ${incident.ms} ms`);
      fleet.dependencyDown = incident;
      return () => void (fleet.dependencyDown = undefined);
    case 'canary':
      if (incident.globalConcurrency !== undefined) excuseWaits();
      fleet.start('canary', incident);
      return () => (incident.isKilled ? fleet.kill('canary') : fleet.stop('canary', 2_000));
    case 'down':
      excuseWaits();
      for (const member of cluster.members) cluster.kill(member);
      return () => cluster.members.forEach((member) => cluster.restart(member));
    case 'path':
      excuseWaits();
      return cluster.partition(cluster.members);
  }
}
