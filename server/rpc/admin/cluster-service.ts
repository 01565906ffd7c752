/** The gRPC service etcdserverpb.Cluster: lists, adds, updates, promotes and removes members. */
import { ClusterDefinition } from '../../../proto/gen/etcd/cluster.ts';
import { parseEndpointUrl } from '../../lib/endpoint-url.ts';
import { compareBigints } from '../../lib/bytes.ts';
import { messageOf, QuorateError } from '../../lib/quorate-error.ts';
import type { ListedMember, Admin, MemberChange } from '../../member/member.ts';
import { headerToWire } from '../kv/kv-response.ts';
import { randomId } from './random-id.ts';
import type { UnaryCalls } from '../call/unary-calls.ts';

export function serveCluster(calls: UnaryCalls, member: Admin): void {
  const { memberList, memberAdd, memberRemove, memberUpdate, memberPromote } = ClusterDefinition.methods;
  const toResponse = async (members: readonly ListedMember[]) => {
    const { header } = await member.status();
    // Membership responses carry revision 0, because membership is not part of the key-value history.
    return { header: headerToWire({ ...header, revision: 0 }), members: listed(members) };
  };

  calls.serve(ClusterDefinition, memberList, async ({ linearizable }, { options }) =>
    toResponse(await member.members(linearizable, options)),
  );

  calls.serve(ClusterDefinition, memberAdd, async ({ peerURLs, isLearner }, { options }) => {
    const id = randomId();
    const change: MemberChange = { change: isLearner ? 'addLearner' : 'add', id, peerUrls: checkedUrls(peerURLs) };
    const response = await toResponse(await member.changeMember(change, options));
    return { ...response, member: response.members.find(({ ID }) => ID === id) };
  });

  calls.serve(ClusterDefinition, memberRemove, async ({ ID: id }, { options }) =>
    toResponse(await member.changeMember({ change: 'remove', id, peerUrls: [] }, options)),
  );

  calls.serve(ClusterDefinition, memberUpdate, async ({ ID: id, peerURLs }, { options }) =>
    toResponse(await member.changeMember({ change: 'update', id, peerUrls: checkedUrls(peerURLs) }, options)),
  );

  calls.serve(ClusterDefinition, memberPromote, async ({ ID: id }, { options }) =>
    toResponse(await member.changeMember({ change: 'promote', id, peerUrls: [] }, options)),
  );
}

function listed(members: readonly ListedMember[]) {
  return members
    .map(({ id, name, peerUrls, clientUrls, isLearner }) => ({
      ID: id,
      name,
      peerURLs: [...peerUrls],
      clientURLs: [...clientUrls],
      isLearner,
    }))
    .sort((a, b) => compareBigints(a.ID, b.ID));
}

/** Validates peer URLs and returns them in the canonical form that members compare. Throws MEMBER_BAD_URLS. */
function checkedUrls(urls: readonly string[]): readonly string[] {
  if (urls.length === 0) throw new QuorateError('MEMBER_BAD_URLS', 'a member needs a peer URL');
  return urls.map((text) => {
    try {
      return parseEndpointUrl(text).url;
    } catch (error) {
      throw new QuorateError('MEMBER_BAD_URLS', messageOf(error));
    }
  });
}
