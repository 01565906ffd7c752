/** Detects voters that share a Kubernetes node, so that the loss of one machine would cost the quorum. */
import { shellWord } from '../../../common/format.ts';
import { type ClusterView, quorumSize, votersOf } from './cluster-view.ts';
import { type Finding, memberSubjects, shortName } from './finding.ts';

export function placementFindings({ members }: ClusterView): readonly Finding[] {
  const voters = votersOf(members);
  const tolerated = voters.length - quorumSize(members);
  // One or two voters survive no failure, wherever they run.
  if (tolerated === 0) return [];
  const nodes = new Set(voters.flatMap(({ report }) => report?.nodeName ?? []));
  return [...nodes].flatMap((node) => {
    const names = voters.filter(({ report }) => report?.nodeName === node).map(({ name }) => name);
    return names.length > tolerated ? [sharedNode(node, names.toSorted())] : [];
  });
}

function sharedNode(node: string, names: readonly string[]): Finding {
  return {
    level: 'warning',
    isAdvisory: true,
    code: 'shared-node',
    headline: `${names.length} voters share the node ${shortName(node)}`,
    subjects: memberSubjects(...names),
    what: `${names.join(', ')} run on the same node, ${node}`,
    effect: 'the cluster loses its quorum if this node fails',
    advice: `when another node has room and all members are ready, run \`kubectl delete pod ${shellWord(names.at(-1) ?? '')}\`. If its volume is local to the node, follow "Replace a lost volume" in docs/operations/kubernetes.md`,
  };
}
