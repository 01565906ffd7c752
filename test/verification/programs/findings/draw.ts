/** Draws the plan of a seed: a healthy program, a rolling deploy that kills its processes, or work that fails for good. */
import type { Random } from '../../../../server/lib/random.ts';
import { chance, pick, shuffled, streamOf } from '../../../../testing/virtual/draws.ts';
import {
  CALLBACK_FAILURES,
  type Failure,
  type Fault,
  isStall,
  OUTAGES,
  type Plan,
  PROCESS_FAILURES,
  type Service,
} from './plan.ts';
import { RECIPES, recipeOf } from './recipes.ts';

const ALL = Object.keys(RECIPES);
const FAILING = ALL.filter((recipe) => recipeOf({ recipe }).failing !== undefined);
const EVEN_RUNS = [[0], [0], [2_000], [12_000], [45_000]];
const MIXED_RUNS = [
  [0, 0, 0, 30_000],
  [30_000, 0, 0],
  [5_000, 70_000],
];

export function drawPlan(seed: number): Plan {
  const random = streamOf(seed, 'findings');
  // Three members need about three times the CPU time.
  const members = chance(random, 0.2) ? 3 : 1;
  const draw = pick(random, [healthy, healthy, killingDeploy, failingCallbacks, failingProcesses]);
  return { seed, members, ...draw(random, members) };
}

type Draw = Omit<Plan, 'seed' | 'members'>;

function healthy(random: Random, members: number): Draw {
  const processes = pick(random, [1, 2, 3, 3, 5]);
  const outages = OUTAGES.filter((kind) => members > 1 || kind !== 'quorum');
  const faults: Fault[] = [];
  let at = pick(random, [5_000, 30_000, 120_000]);
  for (let left = pick(random, [1, 2, 3]); left > 0; left -= 1) {
    const kind = pick(random, ['deploy', 'release', 'outage', 'outage'] as const);
    const outage = pick(random, outages);
    const pauseMs = pick(random, [2_000, 6_000, 15_000, 40_000]);
    if (kind === 'deploy') {
      const slots = slotsOf(random, processes);
      const updated = slots.slice(0, 1 + random.below(processes));
      const order = pick(random, [slots, [...updated, ...updated], [...updated, ...updated.toReversed()]]);
      faults.push(...deploy(random, 'stop', order, at, pauseMs + 5_000));
      at += order.length * (pauseMs + 5_000);
      continue;
    }
    for (let repeats = pick(random, [1, 3, 5]); repeats > 0; repeats -= 1) {
      const ms = kind === 'release' ? 0 : pick(random, [3_000, 8_000, 13_000, 25_000, 40_000, 90_000]);
      faults.push(kind === 'release' ? { kind, at } : { kind: outage, at, ms });
      at += ms + pauseMs;
    }
  }
  return { processes, services: servicesOf(random, [...FAILING, ...ALL]), faults };
}

function killingDeploy(random: Random): Draw {
  const processes = pick(random, [2, 3, 4, 6, 8, 10]);
  const stepMs = pick(random, [3_000, 8_000, 15_000, 30_000, 60_000, 100_000, 150_000, 240_000]);
  const faults = deploy(random, 'kill', slotsOf(random, processes), pick(random, [20_000, 150_000, 650_000]), stepMs);
  return { processes, services: servicesOf(random, [...FAILING, pick(random, ALL)]), faults };
}

/** The healthy services beside the failing ones must have no finding. */
function failingCallbacks(random: Random, members: number): Draw {
  const processes = pick(random, [1, 2, 3]);
  const services = servicesOf(random, [...FAILING, pick(random, ALL)]).map((service, index) =>
    index < FAILING.length ? withFailure(random, service, pick(random, ['throw', ...CALLBACK_FAILURES])) : service,
  );
  const faults = disturbances(random, processes);
  if (members > 1 && chance(random, 0.5)) faults.push({ kind: 'leaderKill', at: laterTime(random), ms: 10_000 });
  return { processes, services, faults };
}

/** A new Raft leader would extend the lease of a dead holder, and so the time for which its run seems to last. */
function failingProcesses(random: Random): Draw {
  const processes = pick(random, [1, 2, 3, 5]);
  const services = servicesOf(random, [pick(random, FAILING)]).map((service) =>
    withFailure(random, service, pick(random, PROCESS_FAILURES)),
  );
  return { processes, services, faults: disturbances(random, processes) };
}

/** Faults that must not interrupt a finding. */
function disturbances(random: Random, processes: number): Fault[] {
  const faults: Fault[] = [];
  if (chance(random, 0.3))
    faults.push(...deploy(random, 'stop', slotsOf(random, processes), laterTime(random), 15_000));
  if (chance(random, 0.2)) faults.push({ kind: 'release', at: laterTime(random) });
  return faults;
}

function laterTime(random: Random): number {
  return 150_000 + 1_000 * random.below(200);
}

function withFailure(random: Random, service: Service, kind: Failure['kind']): Service {
  const afterMs = pick(random, isStall({ kind }) ? EVEN_RUNS : [...EVEN_RUNS, ...MIXED_RUNS]);
  // A process that dies before its lease is bound to a connection keeps its work for the whole TTL. For a member, such a
  // run lasts much longer than the other failed ones, which ends the finding once.
  const boundMs = kind === 'kill' && service.options.releaseOnDisconnect === true ? 100 : 0;
  const failure: Failure = {
    kind,
    at: pick(random, [0, 0, 15_000, 60_000]),
    afterMs: afterMs.map((ms) => Math.max(ms, boundMs)),
    downMs: pick(random, [1_000, 5_000, 30_000]),
    alertMs: pick(random, [30_000, 30_000, 400_000]),
    returns: chance(random, 0.3),
    keepsHanging: chance(random, 0.5),
  };
  const limit = isStall(failure) && { progressTimeout: pick(random, [8_000, 20_000, 60_000]) };
  return { ...service, options: { ...service.options, ...limit }, failure };
}

function servicesOf(random: Random, recipes: readonly string[]): readonly Service[] {
  return recipes.map((recipe, index) => {
    const options: Record<string, unknown> = {};
    for (const [name, values] of Object.entries(recipeOf({ recipe }).options))
      if (chance(random, 0.4)) options[name] = pick(random, values);
    return { name: `s${index}`, recipe, options };
  });
}

/** In the order of their start, each step of a deploy hits the leader. */
function slotsOf(random: Random, processes: number): readonly number[] {
  const slots = Array.from({ length: processes }, (_, slot) => slot);
  return chance(random, 0.7) ? slots : shuffled(random, slots);
}

function deploy(random: Random, kind: 'stop' | 'kill', slots: readonly number[], at: number, stepMs: number): Fault[] {
  const gapMs = pick(random, kind === 'stop' ? [-3_000, 0, 3_000] : [-2_000, 0, 2_000, 30_000]);
  return slots.map((slot, step) => ({ kind, at: at + step * stepMs, slot, gapMs }));
}
