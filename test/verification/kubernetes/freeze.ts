/** The step that freezes the leader's pod while clients with default options hold locks through the Service. */
import { whileHolding } from './holders.ts';
import type { Installation } from './installation.ts';

const POD = 'quorate-0';
/** Longer than the default TTL, and shorter than the liveness probe needs to restart the container. */
const FROZEN_SECONDS_MIN = 15;

export async function freezeLeader(installation: Installation): Promise<string> {
  await installation.shell(`kubectl exec ${POD} -- quoratectl members lead ${POD}`);
  return whileHolding(installation, { beside: [POD] }, async () => {
    // The member is PID 1 of its container, so SIGSTOP has an effect only if it comes from the node.
    await installation.shell(`
      export CONTAINERD_ADDRESS=/run/cluster/${await installation.nodeOf(POD)}.sock
      id=$(kubectl get pod ${POD} -o jsonpath={.status.containerStatuses[0].containerID})
      send() { ctr --namespace k8s.io tasks kill --signal "$1" "\${id#containerd://}"; }
      trap 'send SIGCONT' EXIT
      send SIGSTOP
      sleep ${FROZEN_SECONDS_MIN}
      kubectl wait --for=condition=Ready=false pod/${POD} --timeout=30s`);
    await installation.expectMembers(3);
  });
}
