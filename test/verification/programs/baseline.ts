/** Compares the results of a plan on two releases. */
import type { Harm } from './harms.ts';
import type { Plan } from './plan.ts';
import type { Product } from './product.ts';
import { type Result, runPlan } from './run.ts';
import { isSame } from './world.ts';

/**
 * Releases send different messages, so the same seed can give a lock to different processes. A harm therefore counts
 * only if, among this many cluster seeds, its best amount is worse than the baseline's worst.
 */
const SCHEDULES = 6;

const LOST_WORK = ['job-vanishes', 'healthy-job-dead', 'false-success', 'wrong-result'];
/** The longest time that a client waits for its own earlier callback. */
const EARLIER_CALLBACK_MS = 30_000;

/** Returns the result on `product`, with only the findings in which it is worse than `baseline`. */
export async function compare(product: Product, baseline: Product, plan: Plan): Promise<Result> {
  const [result, old] = [await runPlan(product, plan), await runPlan(baseline, plan)];
  let suspects = result.harms
    .map((harm) => ({ ...harm, before: amountIn(old, harm), tolerance: harm.tolerance + allowance(harm, result, old) }))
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

/** Returns the increase of `harm` that the contract's order of preference accepts, because the baseline does worse instead. */
function allowance(harm: Harm, result: Result, old: Result): number {
  const count = ({ findings }: Result, checks: readonly string[]): number =>
    findings
      .filter(({ check, service }) => service === harm.service && checks.some((name) => check.startsWith(name)))
      .reduce((sum, finding) => sum + (finding.count ?? 1), 0);
  const avoided = (...checks: readonly string[]): number => Math.max(0, count(old, checks) - count(result, checks));
  if (harm.name === 'repeated-work') return avoided(...LOST_WORK);
  if (harm.name !== 'takeover-ms') return 0;
  // A job that the baseline has lost has no takeover time there.
  const dead = { ...harm, name: 'dead-letters' };
  if (avoided('job-vanishes') > 0 || amountIn(old, dead) > amountIn(result, dead)) return Infinity;
  return avoided('beside-itself') > 0 ? EARLIER_CALLBACK_MS : 0;
}

function amountIn({ harms }: Result, { service, name }: Harm): number {
  return harms.find((harm) => harm.service === service && harm.name === name)?.amount ?? 0;
}

function isWorse({ amount, before, tolerance }: Harm & { readonly before: number }): boolean {
  return amount > before + tolerance;
}
