import { expect, it } from 'vitest';
import { withoutSurplusPods, withSighting } from '../../../../server/bootstrap/rules/data-holders.ts';
import { memberIdOf } from '../../../../server/config/cluster-ids.ts';
import { DEFAULT_CLUSTER_TOKEN } from '../../../../server/config/config-options.ts';
import { RESTORE_ID_PREFIX } from '../../../../server/storage/data-dir/identity.ts';

const at = (host: string): string[] => [`http://${host}.svc:2380`];
const observer = { name: 'q-0', peerUrls: at('q-0'), laterUrls: at('q-3') };

it.each([
  ['a later pod that lists only itself', true, 'q-3', 'q-3', 'q-3'],
  ['a later pod that lists its former Service', true, 'q-3', 'q-3', 'q-3.old'],
  ["an unrelated cluster at a later pod's address", false, 'q-3', 'other-3', 'other-3'],
  ['a caller that lists this member', true, 'm4', 'q-0', 'q-0'],
  ['a caller that has just added this member', true, 'm4', '', 'q-0'],
  ['a caller that had another member at this address', false, 'm4', 'm1', 'q-0'],
  ['a caller that has this name at another address', false, 'm4', 'q-0', 'q-0.other'],
])("%s has the empty member's data: %s", (_, hasData, peer, name, host) => {
  const members = [{ id: 1n, name, peerUrls: at(host), clientUrls: [] }];
  const response = { clusterId: 1n, members, bootstrapDisks: new Map() };
  expect(withSighting([], observer, { peerUrls: at(peer), response })).toHaveLength(Number(hasData));
});

it.each([
  ['this member has the token of the bootstrap', 'first', true],
  ['this member has the default token', DEFAULT_CLUSTER_TOKEN, true],
  ['the caller cannot confirm the token of the bootstrap', 'second', false],
])("a caller's data counts if %s", (_, token, isConfirmed) => {
  const id = memberIdOf(at('q-0'), 'first');
  const members = [{ id, name: 'q-0', peerUrls: at('q-0'), clientUrls: [] }];
  const response = { clusterId: 1n, members, bootstrapDisks: new Map(), tokenMember: isConfirmed ? id : undefined };
  expect(withSighting([], { ...observer, token }, { peerUrls: at('m4'), response })).toHaveLength(1);
});

it('a later pod with a restored backup has data before its cluster runs', () => {
  const response = { clusterId: 1n, members: [], bootstrapDisks: new Map([[1n, `${RESTORE_ID_PREFIX}1`]]) };
  expect(withSighting([], observer, { peerUrls: at('q-3'), response })).toMatchObject([
    { name: 'q-3', state: 'restored' },
  ]);
});

it.each([
  ['the pod still runs', 'running', { replicas: 3 }],
  ['the StatefulSet includes the pod', 'silent', { replicas: 4 }],
  ['the StatefulSet is scaled to 0', 'silent', { replicas: 0 }],
  ['the StatefulSet runs only another survivor', 'silent', { replicas: 1, firstNumber: 4 }],
  ['the StatefulSet is being deleted', 'silent', { replicas: 3, isDeleted: true }],
] as const)('a pod with data is remembered if %s', (_, state, scale) => {
  const holders = [{ name: 'q-3', peerUrls: at('q-3'), state }];
  expect(withoutSurplusPods(holders, observer, { firstNumber: 0, isDeleted: false, ...scale })).toEqual(holders);
});
