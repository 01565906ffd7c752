/** Reduces a plan to the parts that a violation needs. */
import { reduce, type Runner, withOneChanged, withoutOneItem, withoutOneKey } from '../shrink.ts';
import type { Finding } from '../world.ts';
import type { Plan, Service } from './plan.ts';

export function shrink(plan: Plan, finding: Finding, run: Runner<Plan>): Promise<Plan> {
  return reduce(plan, finding, run, smallerPlans);
}

function smallerPlans(plan: Plan): readonly Plan[] {
  return [
    ...withoutOneItem(plan.services).map((services) => ({ ...plan, services })),
    ...(plan.members > 1 ? [{ ...plan, members: 1 }] : []),
    ...withoutOneItem(plan.faults).map((faults) => ({ ...plan, faults })),
    ...(plan.processes > 1 ? [{ ...plan, processes: plan.processes - 1 }] : []),
    ...withOneChanged(plan.services, withFewerOptions).map((services) => ({ ...plan, services })),
  ];
}

function withFewerOptions(service: Service): readonly Service[] {
  return withoutOneKey(service.options).map((options) => ({ ...service, options }));
}
