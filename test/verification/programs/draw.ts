/** Draws the plan of a seed. */
import type { Random } from '../../../server/lib/random.ts';
import { chance, pick, streamOf } from '../../../testing/virtual/draws.ts';
import { OPTIONS } from './options.ts';
import {
  type Behavior,
  CLOSERS,
  DISRUPTIONS,
  EDITS,
  type Fault,
  type FaultKind,
  HANDLES,
  LOCK_RUNS,
  NESTS,
  type Options,
  OUTAGES,
  type Plan,
  type Recipe,
  RECORDED,
  SCHEDULE_EDITS,
  type Service,
  STEPS,
  STOP_CHECKS,
  STOPS,
  uses,
} from './plan.ts';

/** Services share a cluster, whose start and heartbeats would otherwise be most of the cost. */
const SERVICES = 8;
const FAULTS_MAX = 4;
const EDITS_MAX = 8;
/** The defaults of the client. */
const CALL_TIMEOUT_MS = 5_000;
const TTL_MS = 10_000;
/** The usual time until a callback starts a block. */
const BLOCK_DELAY_MS = 2_000;
const CLOSE_TIMEOUT_MS = 5_000;
/** Timers are the most common, and also stand for signal handlers. */
const DRAWN_CLOSERS = CLOSERS.flatMap((closer) => (closer === 'timer' ? [closer, closer] : [closer]));

export function drawPlan(seed: number): Plan {
  const random = streamOf(seed, 'program');
  // A `close` stops all services of its process, so at most one service calls it.
  const hasCloser = chance(random, 0.3);
  const members = chance(random, 0.08) ? 3 : 1;
  const processes = pick(random, [1, 2, 2, 2, 3]);
  const faults = chance(random, hasCloser ? 0.3 : 0.8) ? drawOverlappingFaults(random) : drawScatteredFaults(random);
  const plan = withWorkSet({
    seed,
    members,
    processes,
    services: Array.from({ length: SERVICES }, (_, index) => drawService(seed, `s${index}`, hasCloser && index === 0)),
    faults: withBlock(streamOf(seed, 'block'), faults),
  });
  return withSchedules(plan);
}

/** Usually gives the first queue schedules, and adds their edits. It has its own random stream. */
function withSchedules(plan: Plan): Plan {
  const { seed, services, faults } = plan;
  const random = streamOf(seed, 'schedules');
  const queue = services.find(({ recipe }) => recipe === 'queue');
  if (queue === undefined || !chance(random, 0.6)) return plan;
  const endsAt = Math.max(...faults.map(({ at, ms }) => at + ms));
  const drawEdit = (): Fault => drawFault(random, [...SCHEDULE_EDITS, 'schedule'], random.below(endsAt + 1), 0);
  return {
    ...plan,
    services: services.map((service) => (service === queue ? { ...service, hasSchedules: true } : service)),
    faults: [...faults, ...Array.from({ length: random.below(EDITS_MAX) }, drawEdit)],
  };
}

/** Usually adds a work set, and edits of its keys. Without them, the plan is the one that a recorded seed has had. */
function withWorkSet(plan: Plan): Plan {
  const { seed, services, faults } = plan;
  const random = streamOf(seed, 'work set');
  if (!chance(random, 0.75)) return plan;
  const endsAt = Math.max(...faults.map(({ at, ms }) => at + ms));
  const drawEdit = (): Fault => {
    const at = random.below(pick(random, [5_000, endsAt, endsAt]) + 1);
    return drawFault(random, [...EDITS, 'putKey', 'putKey', 'deleteKey'], at, 0);
  };
  return {
    ...plan,
    services: [...services, drawService(seed, `s${SERVICES}`, false, 'workSet')],
    faults: [...faults, ...Array.from({ length: 1 + random.below(EDITS_MAX) }, drawEdit)],
  };
}

function drawService(seed: number, name: string, isCloser: boolean, fixed?: Recipe): Service {
  const random = streamOf(seed, name);
  const recipe =
    fixed ??
    pick(
      random,
      pick<readonly Recipe[]>(random, [
        [...LOCK_RUNS, ...HANDLES],
        ['lead', 'lead', 'lead', 'partitions', 'partitions', 'registry'],
        isCloser ? ['queue'] : RECORDED,
        [...RECORDED, 'queue'],
      ]),
    );
  const options: Record<string, unknown> = {};
  for (const option of OPTIONS.filter(({ recipes }) => recipes.includes(recipe))) {
    if (option.needs !== undefined && !(option.needs in options)) continue;
    const value = sometimes(streamOf(seed, `${name} ${option.name}`), option.probability, option.values);
    if (value !== undefined) options[option.name] = value;
  }
  // A fence rejects a write only if the successor uses the fence too, so the behaviors share their step.
  const step = sometimes(random, isCloser ? 0.3 : 0.75, [...STEPS, 'fenced', 'fenced', 'fenced']);
  const drawBehavior = (): Behavior => ({
    ms: pick(random, [0, 4_000, 4_000, 12_000, 12_000, 24_000]),
    obeys: sometimes(random, isCloser ? 0.3 : 0.75, ['stopSignal', 'stopSignal', 'signal']),
    step,
    nest: sometimes(random, 0.35, NESTS),
    obeysInner: sometimes(random, 0.5, [true]),
    end: sometimes(random, 0.4, ['throw', 'hang', 'commit', 'commit', uses({ recipe }, RECORDED) ? 'watch' : 'throw']),
    close: isCloser ? pick(random, DRAWN_CLOSERS) : undefined,
    untraced: sometimes(random, 0.3, [true]),
  });
  const behaviors = Array.from({ length: 1 + random.below(2) }, drawBehavior);
  const service = {
    name,
    recipe,
    options,
    groups: recipe === 'queue' ? sometimes(streamOf(seed, `${name} groups`), 0.5, [1, 2, 2, 3]) : undefined,
    behaviors: withTraits(streamOf(seed, `${name} traits`), behaviors, options),
  };
  return uses(service, RECORDED) ? withQuits(streamOf(seed, `${name} quits`), service) : service;
}

/** Lets some callbacks return at their stop. It has its own random stream, so that recorded seeds keep their other draws. */
function withQuits(random: Random, service: Service): Service {
  const behaviors = service.behaviors.map((behavior) => ({ ...behavior, quits: sometimes(random, 0.4, STOP_CHECKS) }));
  return { ...service, behaviors };
}

/** Adds loops, steals and progress. They have their own random stream, so that recorded seeds keep their other draws. */
function withTraits(random: Random, behaviors: readonly Behavior[], { progressTimeout }: Options): Behavior[] {
  // A steal needs a second callback that holds the lock, so the behaviors share it.
  const steals = chance(random, 0.1);
  return behaviors.map((behavior) => ({
    ...behavior,
    loop: sometimes(random, 0.5, ['signal', 'stopSignal']),
    reports: sometimes(random, 0.6, [true]),
    nest: steals ? 'steal' : behavior.nest,
    end: chance(random, 0.3) && progressTimeout !== undefined ? 'hang' : behavior.end,
  }));
}

/** Returns a long fault that hits the first callbacks, and a second fault during it or just after it. */
function drawOverlappingFaults(random: Random): Fault[] {
  const long = drawFault(
    random,
    ['down', 'path', 'path', 'isolate', 'isolate', 'isolate', 'pause'],
    2_500 + random.below(5_000),
    6_000 + random.below(36_000),
  );
  const at = long.at + random.below(long.ms + 2_000);
  return [long, drawFault(random, [...STOPS, 'abort', 'close', 'steal', 'dropReply', 'down'], at, 3_000)];
}

function drawScatteredFaults(random: Random): Fault[] {
  const kinds = pick<readonly FaultKind[]>(random, [
    OUTAGES,
    [...OUTAGES, ...STOPS],
    [...OUTAGES, ...STOPS, ...DISRUPTIONS],
    DISRUPTIONS,
  ]);
  let at = 0;
  return Array.from({ length: 1 + random.below(FAULTS_MAX) }, () => {
    at += random.below(pick(random, [50, 5_000, 15_000, 15_000]));
    const kind = pick(random, kinds);
    const ms = kind === 'down' && chance(random, 0.05) ? 320_000 : pick(random, [1_500, 6_000, 10_000, 24_000]);
    return drawFault(random, [kind], at, ms + random.below(ms / 2));
  });
}

/**
 * Sometimes starts with a pause between the call timeout and the TTL. The other faults then follow it, because an outage would
 * excuse its timeouts anyway. It has its own random stream, so that recorded seeds keep their other draws.
 */
function withBlock(random: Random, faults: readonly Fault[]): readonly Fault[] {
  if (!chance(random, 0.25)) return faults;
  // The time since the last renewal counts toward the TTL too, so most long pauses would only lose the lease.
  const ms = CALL_TIMEOUT_MS + random.below(1 + random.below(TTL_MS - CALL_TIMEOUT_MS));
  const block = drawFault(random, ['block'], 0, ms);
  return [block, ...faults.map((fault) => ({ ...fault, at: fault.at + ms + BLOCK_DELAY_MS }))];
}

function drawFault(random: Random, kinds: readonly FaultKind[], at: number, ms: number): Fault {
  const kind = pick(random, kinds);
  if (kind !== 'close') return { kind, at, ms, target: random.below(12) };
  const timeout = pick(random, [
    { ms: 0 },
    { ms: CLOSE_TIMEOUT_MS },
    { ms: CLOSE_TIMEOUT_MS, omitsTimeout: true },
    { ms: 30_000 },
  ] as const);
  return { kind, at, ...timeout, target: random.below(12) };
}

export function sometimes<const Value>(
  random: Random,
  probability: number,
  values: readonly Value[],
): Value | undefined {
  return chance(random, probability) ? pick(random, values) : undefined;
}
