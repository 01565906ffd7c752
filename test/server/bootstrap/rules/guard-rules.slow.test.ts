/** The cases that the enumeration of three members cannot reach: further machines, and older releases. */
import { expect, it } from 'vitest';
import { decide } from '../../../../server/bootstrap/rules/decide.ts';

const member = (name: string) => ({
  id: BigInt(name.charCodeAt(0)),
  name,
  peerUrls: [`http://${name}:1`],
  clientUrls: [],
});
const members = (names: string) => names.split('').map(member);

it.each([
  ['a single restored member beside any serving cluster', 'a', 'b', true, false, 'stop'],
  ['a cluster on new machines beside an unrelated one', 'ade', 'bxy', true, false, 'serve'],
  ['a cluster on new machines beside the old one', 'ade', 'abc', true, false, 'stop'],
  ['--confirm-cluster beside an unrelated cluster', 'a', 'bxy', true, true, 'confirm'],
  ['--confirm-cluster beside the old cluster without this member', 'a', 'bc', true, true, 'stop'],
  ['a single member of an older release', 'a', 'b', undefined, false, 'stop'],
  ['a stale member of an older release', 'a', 'abc', undefined, false, 'serve'],
  ['a member that has not applied its log yet', 'a', 'b', false, false, 'serve'],
])(
  'a restored member that finds another cluster stops only if there is a risk of split brain (case: %s)',
  (_, own, listedByB, hasLeader, isConfirmed, kind) => {
    const description = { clusterId: 2n, members: members(listedByB), bootstrapDisks: new Map(), hasLeader };
    const decision = decide({
      kind: 'guarded',
      guard: { origin: 'restore', members: members('abc') },
      clusterId: 1n,
      initialId: member('a').id,
      peerUrls: member('a').peerUrls,
      members: members(own),
      isConfirmed,
      named: [{ ...member('b'), description }],
      callers: [],
    });
    expect(decision.kind).toBe(kind);
  },
);
