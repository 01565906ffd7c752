/** Reduces a plan to the parts that a finding needs. */
import type { Plan, Service } from './plan.ts';
import { type Finding, isSame } from './world.ts';

/** A removal changes who wins each race, so the largest removal is tried with this many cluster seeds. */
const SCHEDULES = 6;

export type Runner<Shape> = (plan: Shape) => Promise<{ readonly findings: readonly Finding[] }>;

export async function shrink(plan: Plan, finding: Finding, run: Runner<Plan>): Promise<Plan> {
  const services = plan.services.filter(
    ({ name, behaviors }) => name === finding.service || behaviors.some(({ close }) => close),
  );
  for (let schedule = 0; schedule < SCHEDULES; schedule += 1) {
    const candidate = { ...plan, services, seed: plan.seed + schedule };
    if (await hasFinding(candidate, finding, run)) return reduce(candidate, finding, run, smallerPlans);
  }
  return reduce(plan, finding, run, smallerPlans);
}

/** Adopts smaller plans for as long as one of them still has the finding. */
export async function reduce<Shape>(
  original: Shape,
  finding: Finding,
  run: Runner<Shape>,
  smaller: (plan: Shape) => readonly Shape[],
): Promise<Shape> {
  let plan = original;
  for (let before: Shape | undefined; before !== plan;) {
    before = plan;
    for (let index = 0, next; (next = smaller(plan)[index]);)
      if (await hasFinding(next, finding, run)) plan = next;
      else index += 1;
  }
  return plan;
}

async function hasFinding<Shape>(plan: Shape, finding: Finding, run: Runner<Shape>): Promise<boolean> {
  return (await run(plan)).findings.some((other) => isSame(finding, other));
}

function smallerPlans(plan: Plan): readonly Plan[] {
  return [
    ...withoutOneItem(plan.services).map((services) => ({ ...plan, services })),
    ...(plan.members > 1 ? [{ ...plan, members: 1 }] : []),
    ...withoutOneItem(plan.faults).map((faults) => ({ ...plan, faults })),
    ...(plan.processes > 1 ? [{ ...plan, processes: plan.processes - 1 }] : []),
    ...withOneChanged(plan.services, smallerServices).map((services) => ({ ...plan, services })),
  ];
}

function smallerServices(service: Service): readonly Service[] {
  const simpler = withOneChanged(service.behaviors, ({ ms, ...rest }) =>
    withoutOneKey(rest).map((fewer) => ({ ms, ...fewer })),
  );
  return [
    ...[...withoutOneItem(service.behaviors), ...simpler].map((behaviors) => ({ ...service, behaviors })),
    ...(service.groups === undefined ? [] : [{ ...service, groups: undefined }]),
    ...(service.hasSchedules ? [{ ...service, hasSchedules: undefined }] : []),
    ...withoutOneKey(service.options).map((options) => ({ ...service, options })),
  ];
}

export function withoutOneItem<Item>(items: readonly Item[]): Item[][] {
  return items.map((_, index) => items.toSpliced(index, 1));
}

export function withOneChanged<Item>(items: readonly Item[], changes: (item: Item) => readonly Item[]): Item[][] {
  return items.flatMap((item, index) => changes(item).map((changed) => items.with(index, changed)));
}

export function withoutOneKey<Fields extends object>(fields: Fields): Fields[] {
  const entries = Object.entries(fields).filter(([, value]) => value !== undefined);
  return withoutOneItem(entries).map((fewer) => Object.fromEntries(fewer) as Fields);
}
