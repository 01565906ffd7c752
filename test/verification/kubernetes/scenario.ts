/** The shape of a scenario, and the steps that several scenarios share. */
import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import type { Installation } from './installation.ts';

export interface Step {
  readonly name: string;
  /** The cluster is down during the step, so calls may fail and locks may expire. */
  readonly isOutage?: boolean;
  /** Whether the installations take turns, because the step times members on shared cores or changes a node. */
  readonly isSerial?: boolean;
  /** Resolves with a measurement to print, if it has one. */
  run(installation: Installation): Promise<string | undefined | void>;
}

export interface Scenario {
  /** One entry for each installation: whether it uses TLS. */
  readonly tls: readonly boolean[];
  readonly steps: readonly Step[];
}

export const PODS = ['quorate-0', 'quorate-1', 'quorate-2'] as const;
const quoratectl = resolve(import.meta.dirname, '../../../dist/ctl/quoratectl.cjs');

/** Runs `status` and `doctor` from outside the namespace. Both exit with 1 if they take the cluster for broken. */
export async function diagnoseFromOutside(installation: Installation, overrides = ''): Promise<void> {
  const variables = Object.entries(await installation.clientEnvironment()).map((pair) => pair.join('='));
  const output = await installation.shell(`
    export ${variables.join(' ')} ${overrides}
    node ${quoratectl} status
    node ${quoratectl} doctor`);
  for (const pod of PODS) assert.match(output, new RegExp(`${pod} .*(leader|follower)`));
}

export async function expectOneMemberPerNode(installation: Installation): Promise<void> {
  await installation.expectMembers(3);
  const nodes = await Promise.all(PODS.map((pod) => installation.nodeOf(pod)));
  assert.equal(new Set(nodes).size, 3, `the members run on ${nodes.join(', ')}`);
  assert.doesNotMatch(await installation.shell('kubectl exec quorate-0 -- quoratectl doctor -o json'), /shared-node/);
}

export async function replaceVolume(installation: Installation, pod: string): Promise<void> {
  const before = await installation.voters();
  await installation.guide('replace-volume', { POD: pod });
  await installation.expectMembers(3);
  assert.notEqual((await installation.voters())[pod], before[pod], 'the member has a new ID');
}

/** Takes a backup, then restores it. Asserts that a write from between the two is gone. */
export async function backUpAndRestore(
  installation: Installation,
  backUp: () => Promise<unknown>,
  restore: () => Promise<unknown>,
): Promise<void> {
  const { workload } = installation;
  assert.ok(workload !== undefined);
  const { position } = workload;
  await backUp();
  await installation.shell('kubectl exec quorate-0 -- quoratectl put after-backup value');
  await restore();
  workload.discardAfter(position);
  await installation.expectMembers(3);
  await assert.rejects(
    installation.shell('kubectl exec quorate-2 -- quoratectl get after-backup'),
    /not exist|not found|no key/,
  );
}
