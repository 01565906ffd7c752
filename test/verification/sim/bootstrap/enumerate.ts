/** Visits every state that three members can reach from their disks, and checks a scenario's expectations in each. */
import {
  type Decide,
  initialWorld,
  MemberSteps,
  NAMES,
  ORIGINAL,
  servingClusters,
  type Setup,
  type Step,
  type World,
} from './world.ts';

/** Returns the violated expectation, or false. */
export type Check = (world: World, setup: Setup) => string | false;

export interface Scenario {
  readonly setups: readonly Setup[];
  /** Checked in every state. */
  readonly always?: Check;
  /** Checked whenever the running members can reach each other and have nothing left to do. */
  readonly settled?: Check;
  /** Checked when, in addition, the operator has started all members and added those that wait for it. */
  readonly finished?: Check;
}

interface Visit {
  readonly world: World;
  readonly from?: readonly [label: string, visit: Visit];
  /** The state after the next step without a fault. */
  next?: Visit;
}

/** The members must come to rest within this many steps without a fault. */
const STEPS_MAX = 100;

/** Returns the number of states. Throws an error with the shortest trace at the first violation. */
export function enumerate(decide: Decide, scenario: Scenario): number {
  return scenario.setups.reduce((sum, setup) => sum + enumerateSetup(decide, setup, scenario), 0);
}

function enumerateSetup(decide: Decide, setup: Setup, { always, settled, finished }: Scenario): number {
  // Only `always` reads the past histories. Without it, states that differ in nothing else are equal.
  const stateKeyOf = keyMaker();
  const keyOf = (world: World): string => stateKeyOf(world) + (always === undefined ? '' : world.histories.join());
  const first = initialWorld(setup);
  const visits = new Map<string, Visit>([[keyOf(first), { world: first }]]);
  for (const visit of visits.values()) {
    const { world } = visit;
    const members = NAMES.map((_, at) => new MemberSteps(decide, setup, world, at));
    const follow = (step: Step | undefined, at: number): readonly Visit[] => {
      if (step === undefined) return [];
      const key = keyOf(step[1]);
      const next = visits.get(key) ?? { world: step[1], from: [`${NAMES[at]} ${step[0]}`, visit] };
      visits.set(key, next);
      return [next];
    };
    const [progress] = members.flatMap((member, at) => follow(member.progress(), at));
    const [operation] = members.flatMap((member, at) => follow(member.operation(), at));
    for (const [at, member] of members.entries()) for (const fault of member.faults()) follow(fault, at);
    const next = progress ?? operation;
    if (next !== undefined) visit.next = next;
    const checks = [invariants, always, ...(progress ? [] : [oneCluster, settled]), ...(next ? [] : [finished])];
    for (const check of checks) fail(check?.(world, setup) ?? false, visit, setup);
  }
  for (const visit of visits.values()) {
    let end: Visit | undefined = visit;
    for (let steps = 0; end !== undefined && steps < STEPS_MAX; steps += 1) end = end.next;
    fail(end !== undefined && 'the members never come to rest', visit, setup);
  }
  return visits.size;
}

const oneCluster: Check = (world) => servingClusters(world).length > 1 && 'two clusters keep accepting writes';

const invariants: Check = ({ members }, { disks }) => {
  for (const [at, { process, stored, decided }] of members.entries()) {
    if (decided?.kind === 'found' && stored.phase === 'joining') return 'a member founds a cluster on discarded data';
    if (process !== 'running') continue;
    if (stored.guard?.conflict !== undefined) return 'a stopped member serves again';
    const hasOldId = stored.clusterId === ORIGINAL && stored.memberId === BigInt(at + 1);
    if (hasOldId && disks[at] !== 'intact' && disks.includes('intact')) return 'a member votes with a lost disk';
  }
  return false;
};

function fail(violation: string | false, visit: Visit, setup: Setup): void {
  if (violation === false) return;
  const trace: string[] = [];
  for (let { from } = visit; from !== undefined; { from } = from[1]) trace.unshift(from[0]);
  throw new Error(`${violation}: ${JSON.stringify(setup)}: ${trace.join(', ')}`);
}

/** Returns a function that gives equal worlds equal keys. It numbers their parts, most of which a step leaves alone. */
function keyMaker(): (world: World) => string {
  const byText = new Map<string, number>();
  const byObject = new WeakMap<object, number>();
  const numberOf = (value: unknown): string => {
    if (typeof value !== 'object' || value === null) return String(value);
    let number = byObject.get(value);
    if (number === undefined) {
      const entries: [unknown, unknown][] = value instanceof Map ? [...value] : Object.entries(value);
      const text = entries
        .flatMap(([key, part]) => (part === undefined ? [] : `${String(key)}:${numberOf(part)}`))
        .sort()
        .join();
      number = byText.get(text) ?? byText.size;
      byText.set(text, number);
      byObject.set(value, number);
    }
    return `#${number}`;
  };
  return ({ members, clusters }) =>
    [...members.map(numberOf), ...Object.entries(clusters).map(([id, list]) => id + numberOf(list)), ''].join();
}
