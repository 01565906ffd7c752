/** Compares the results of a plan on two releases. */
import type { Harm } from './harms.js';
import type { Plan } from './plan.js';
import type { Product } from './product.js';
import { type Result, runPlan } from './run.js';
import { isSame } from './world.js';

/**
 * Releases send different messages, so the same seed can give a lock to different processes. A harm therefore counts
 * only if, among this many cluster seeds, its best amount is worse than the baseline's worst.
 */
const SCHEDULES = 6;

const LOST_WORK = ['job-vanishes', 'healthy-job-dead', 'false-success', 'wrong-result'];
/** For each harm, the violations that the contract accepts it to avoid. */
const WORSE_THAN: Readonly<Record<string, readonly string[]>> = {
  'takeover-ms': [...LOST_WORK, 'finished-work-repeats', 'beside-itself'],
  'repeated-work': LOST_WORK,
  'dead-letters': ['job-vanishes'],
};

/** Returns the result on `product`, with only the findings in which it is worse than `baseline`. */
export async function compare(product: Product, baseline: Product, plan: Plan): Promise<Result> {
  const [result, old] = [await runPlan(product, plan), await runPlan(baseline, plan)];
  let suspects = result.harms
    .filter((harm) => !isPreferred(harm, result, old))
    .map((harm) => ({ ...harm, before: amountIn(old, harm) }))
    .filter(isWorse);
  for (let schedule = 1; schedule < SCHEDULES && suspects.length > 0; schedule += 1) {
    // A service that closes the client affects the others.
    const services = plan.services.filter(
      ({ name, behaviors }) => suspects.some(({ service }) => service === name) || behaviors.some(({ close }) => close),
    );
    const variant = { ...plan, services, seed: plan.seed + schedule };
    const [now, before] = [await runPlan(product, variant), await runPlan(baseline, variant)];
    suspects = suspects
      .map((harm) => ({
        ...harm,
        amount: Math.min(harm.amount, amountIn(now, harm)),
        before: Math.max(harm.before, amountIn(before, harm)),
      }))
      .filter(isWorse);
  }
  const violations = result.findings.filter((finding) => !old.findings.some((other) => isSame(finding, other)));
  const regressions = suspects.map(({ service, name, amount, before }) => ({
    check: `worse-${name}`,
    service,
    detail: `${amount}, and ${before} on ${baseline.version}`,
  }));
  return {
    ...result,
    findings: [...violations, ...regressions],
    timeline: [...result.timeline, `On ${baseline.version}:`, ...old.timeline],
  };
}

/** Whether the contract's order of preference ranks `harm` above what the baseline has done to the same service. */
function isPreferred(harm: Harm, result: Result, old: Result): boolean {
  const violates = ({ findings }: Result): boolean =>
    findings.some(
      ({ check, service }) => service === harm.service && WORSE_THAN[harm.name]?.some((name) => check.startsWith(name)),
    );
  if (violates(old) && !violates(result)) return true;
  // A dead letter has no takeover time.
  const dead = { ...harm, name: 'dead-letters' };
  return harm.name === 'takeover-ms' && amountIn(old, dead) > amountIn(result, dead);
}

function amountIn({ harms }: Result, { service, name }: Harm): number {
  return harms.find((harm) => harm.service === service && harm.name === name)?.amount ?? 0;
}

function isWorse({ amount, before, tolerance }: Harm & { readonly before: number }): boolean {
  return amount > before + tolerance;
}
