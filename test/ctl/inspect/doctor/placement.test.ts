import { expect, it } from 'vitest';
import type { ClusterView } from '../../../../ctl/inspect/doctor/cluster-view.ts';
import { countWarnings } from '../../../../ctl/inspect/doctor/finding.ts';
import { placementFindings } from '../../../../ctl/inspect/doctor/placement.ts';

/** Each letter is the node of one member. A capital is a learner, and `-` is a member that reports no node. */
function findingsFor(nodes: string) {
  const members = nodes.split('').map((node, index) => ({
    name: `q-${index}`,
    isLearner: /[A-Z]/.test(node),
    report: { nodeName: node === '-' ? undefined : node.toLowerCase() },
  }));
  return placementFindings({ members } as unknown as ClusterView);
}

it.each(['a', 'aa', 'abc', 'abcA', 'aabbc', '---', 'a--'])('doctor accepts members on the nodes %s', (nodes) => {
  expect(findingsFor(nodes)).toEqual([]);
});

it.each([
  ['aba', 'q-0, q-2'],
  ['aa-', 'q-0, q-1'],
  ['aabc', 'q-0, q-1'],
  ['baaac', 'q-1, q-2, q-3'],
])('doctor warns of members on the nodes %s, without failing --strict', (nodes, names) => {
  const findings = findingsFor(nodes);
  expect(findings).toMatchObject([{ code: 'shared-node', what: `${names} run on the same node, a` }]);
  expect(countWarnings(findings)).toBe(0);
});
