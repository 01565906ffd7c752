/** The step that freezes the leader's pod while clients with default options hold locks through the Service. */
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '../../../client/index.js';
import { countLost, KEEPALIVE_MS } from '../../harness/held-locks.js';
import type { Installation } from './installation.js';

/** The Service picks a random pod per connection. All of 18 holders miss the frozen pod in one run of 1,500. */
const HOLDERS = 18;
const POD = 'quorate-0';
/** Longer than the default TTL, and shorter than the liveness probe needs to restart the container. */
const FROZEN_SECONDS_MIN = 15;

export async function freezeLeader(installation: Installation): Promise<string> {
  await installation.shell(`kubectl exec ${POD} -- quoratectl members lead ${POD}`);
  const target = await installation.connectArguments();
  const clients = await Promise.all(Array.from({ length: HOLDERS }, () => connect(...target)));
  try {
    const holders = [];
    for (const [index, client] of clients.entries()) {
      holders.push({ client, lock: await client.mutex(`frozen/${index}`).acquire() });
      await delay(KEEPALIVE_MS / HOLDERS);
    }
    await delay(KEEPALIVE_MS);
    // The member is PID 1 of its container, so SIGSTOP has an effect only if it comes from the node.
    await installation.shell(`
      id=$(kubectl get pod ${POD} -o jsonpath={.status.containerStatuses[0].containerID})
      send() { ctr --namespace k8s.io tasks kill --signal "$1" "\${id#containerd://}"; }
      trap 'send SIGCONT' EXIT
      send SIGSTOP
      sleep ${FROZEN_SECONDS_MIN}
      kubectl wait --for=condition=Ready=false pod/${POD} --timeout=30s`);
    await installation.expectMembers(3);
    const lost = await countLost(holders);
    const summary = `${lost} of ${HOLDERS} locks lost`;
    if (lost > 0) installation.missedLimits.push(summary);
    return summary;
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}
