/** Tests which membership change a join request causes if the member list has an unstarted member at its address. */
import { expect, it } from 'vitest';
import type { MemberChange } from '../../../server/member/member.ts';
import { admit } from '../../../server/membership/join-request.ts';

it.each([
  ['http://q-3:2380', []],
  ['https://q-3:2380', [{ change: 'replace', replaces: 3n }]],
  ['https://q-4:2380', [{ change: 'add' }]],
])(
  'a join request adds a member only if no unstarted member has the same host and port (peer URL %s)',
  async (url, expected) => {
    const unstarted = { id: 3n, name: '', peerUrls: ['http://q-3:2380'], clientUrls: [], isLearner: false };
    const changes: MemberChange[] = [];
    const changeMember = async (change: MemberChange) => {
      changes.push(change);
      return [];
    };
    await admit({ members: async () => [unstarted], changeMember }, { name: 'q-3', peerUrls: [url] }, 9n);
    expect(changes).toMatchObject(expected);
  },
);
