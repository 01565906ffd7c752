/** Reduces a plan to the parts that a finding needs. */
import type { Plan, Service } from './plan.js';
import { type Finding, isSame } from './world.js';

/** A removal changes who wins each race, so the largest removal is tried with this many cluster seeds. */
const SCHEDULES = 6;

export async function shrink(
  original: Plan,
  finding: Finding,
  run: (plan: Plan) => Promise<{ readonly findings: readonly Finding[] }>,
): Promise<Plan> {
  let plan = original;
  const adopt = async (candidate: Plan): Promise<boolean> => {
    const isFound = (await run(candidate)).findings.some((other) => isSame(finding, other));
    if (isFound) plan = candidate;
    return isFound;
  };
  const services = plan.services.filter(
    ({ name, behaviors }) => name === finding.service || behaviors.some(({ close }) => close),
  );
  for (let schedule = 0; schedule < SCHEDULES; schedule += 1)
    if (await adopt({ ...plan, services, seed: plan.seed + schedule })) break;
  for (let before: Plan | undefined; before !== plan; ) {
    before = plan;
    for (let index = 0, next; (next = smallerPlans(plan)[index]); ) if (!(await adopt(next))) index += 1;
  }
  return plan;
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
    ...withoutOneKey(service.options).map((options) => ({ ...service, options })),
  ];
}

function withoutOneItem<Item>(items: readonly Item[]): Item[][] {
  return items.map((_, index) => items.toSpliced(index, 1));
}

function withOneChanged<Item>(items: readonly Item[], changes: (item: Item) => readonly Item[]): Item[][] {
  return items.flatMap((item, index) => changes(item).map((changed) => items.with(index, changed)));
}

function withoutOneKey<Fields extends object>(fields: Fields): Fields[] {
  const entries = Object.entries(fields).filter(([, value]) => value !== undefined);
  return withoutOneItem(entries).map((fewer) => Object.fromEntries(fewer) as Fields);
}
