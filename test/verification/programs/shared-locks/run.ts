/** Runs a plan of workflows that share an expiring lock on a test cluster. */
import type { TestCluster } from '../../../../testing/index.ts';
import type { Product } from '../product.ts';
import type { Result } from '../run.ts';
import type { Fault, Plan } from './plan.ts';
import { Workflows } from './workflows.ts';

/** Processes keep losing responses for this long after the last fault. */
const AFTERMATH_MS = 30_000;
/** After the faults, a step must get the lock within its duration and this time. */
const RECOVERY_MS = 30_000;
const POLL_MS = 1_000;

export async function runPlan(product: Product, plan: Plan): Promise<Result> {
  const cluster = await product.testCluster({ members: plan.members, seed: plan.seed, stallTimeout: Infinity });
  try {
    const workflows = new Workflows(product, plan, cluster);
    const names = Array.from({ length: plan.processes }, (_, slot) => `p${slot}`);
    for (const name of names) workflows.spawn(name);
    for (const fault of plan.faults) {
      await cluster.advance(fault.after);
      const repair = inject(cluster, workflows, names, fault);
      await cluster.advance(fault.ms);
      repair();
    }
    await cluster.advance(AFTERMATH_MS);
    workflows.hasFaults = false;
    const calmAt = cluster.now;
    const hasRecovered = (): boolean => workflows.steps.some((at) => at > calmAt);
    while (!hasRecovered() && cluster.now < calmAt + plan.duration + RECOVERY_MS) await cluster.advance(POLL_MS);
    if (!hasRecovered()) workflows.report('no-progress', 'no step has got the lock after the faults');
    return {
      findings: [...workflows.findings],
      harms: [],
      timeline: [...cluster.timeline],
      callbacks: workflows.steps.length,
    };
  } finally {
    await cluster.close();
  }
}

/** Starts a fault, and returns the function that ends it. */
function inject(cluster: TestCluster, workflows: Workflows, names: string[], { kind, target }: Fault): () => void {
  const slot = target % names.length;
  const name = names[slot] ?? '';
  switch (kind) {
    case 'down':
    case 'quorum': {
      const members = kind === 'down' ? cluster.members : cluster.members.slice(0, 2);
      for (const member of members) cluster.kill(member);
      return () => members.forEach((member) => cluster.restart(member));
    }
    case 'path':
      return cluster.partition(cluster.members);
    case 'isolate':
      return cluster.isolate(name);
    case 'pause':
      cluster.pause(name);
      return () => cluster.resume(name);
    case 'kill':
      workflows.kill(name);
      names[slot] = `${name}+`;
      workflows.spawn(`${name}+`);
      return () => undefined;
  }
}
