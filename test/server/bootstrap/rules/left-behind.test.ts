import { describe, expect, it } from 'vitest';
import { successorId } from '../../../../common/cluster-lineage.ts';
import { type DialedMember, findLeftBehind } from '../../../../server/bootstrap/rules/left-behind.ts';
import { memberIdOf } from '../../../../server/config/cluster-ids.ts';
import { DEFAULT_CLUSTER_TOKEN } from '../../../../server/config/config-options.ts';
import type { Description } from '../../../../server/storage/codec/description.ts';

const peerUrls = ['http://a:1'];
const listed = { id: memberIdOf(peerUrls, 'first'), name: 'a', peerUrls, clientUrls: [] };
const identity = { clusterId: 7n, bootstrapDisks: new Map([[1n, 'disk']]) };

function isReported(own: Partial<DialedMember>, described: Partial<Description>): boolean {
  const description = { clusterId: 2n, members: [listed], bootstrapDisks: new Map(), ...described };
  const callers = [{ name: '', peerUrls: ['http://d:1'], description }];
  const member = { name: 'a', peerUrls, identity, token: DEFAULT_CLUSTER_TOKEN, isConfirmed: false, callers, ...own };
  return findLeftBehind(member) !== undefined;
}

describe('a caller with the data of another cluster', () => {
  it('is reported by a member that it lists, and that has bootstrapped on an empty disk', () => {
    expect(isReported({}, {})).toBe(true);
  });

  it.each<[string, Partial<DialedMember>, Partial<Description>]>([
    ['after a restore', { identity: { ...identity, bootstrapDisks: new Map([[1n, 'restore-1']]) } }, {}],
    ['after a forced recovery', { identity: { ...identity, forcedFrom: [2n] } }, {}],
    ['by a member that has joined', { identity: { ...identity, bootstrapDisks: new Map() } }, {}],
    ['with --confirm-cluster', { isConfirmed: true }, {}],
    ['after a bootstrap with a new token', { token: 'second' }, { tokenMember: listed.id }],
    ['if its cluster was given this address by mistake', {}, { members: [{ ...listed, name: '' }] }],
    ['if its cluster had another member at this address', {}, { members: [{ ...listed, name: 'x' }] }],
    ['if its cluster has removed this member', {}, { members: [{ ...listed, isRemoved: true }] }],
    ['if it was restored from a backup of this cluster', {}, { clusterId: successorId(7n, 'restored', 5n) }],
    ['once it has no data', {}, { members: [] }],
    ['once it has joined this cluster', {}, { clusterId: 7n }],
  ])('is not reported %s', (_, own, described) => {
    expect(isReported(own, described)).toBe(false);
  });
});
