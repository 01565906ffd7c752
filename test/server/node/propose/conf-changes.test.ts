import { describe, expect, it } from 'vitest';
import { encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { ConfChanges } from '../../../../server/node/propose/conf-changes.ts';
import type { ChangeMemberCommand } from '../../../../server/state/model/command.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';

const LEVEL = 2;
const ID = { member: 1n, boot: 1, seq: 1 };
const member = (id: bigint) => ({ id, name: `m${id}`, peerUrls: [`http://m${id}`], clientUrls: [] });

/** Sets up the leader of three members, connected to both peers. */
function changes() {
  const machine = StateMachine.create({ members: [1n, 2n, 3n, 4n].map(member) });
  machine.apply({ kind: 'changeMember', change: 'remove', id: 4n, peerUrls: [] }, 1, 1);
  const proposed = { ok: true, id: { term: 1, index: 2 } } as const;
  const raft = {
    id: 1n,
    conf: { voters: [1n, 2n, 3n], learners: [] },
    isConfKnown: true,
    propose: () => proposed,
    proposeConfChange: () => proposed,
    status: () => ({ peers: [{ id: 5n, match: 1 }], lastIndex: 1 }) as never,
  };
  const confChanges = new ConfChanges({
    raft,
    transport: { levelOf: () => LEVEL },
    machine: () => machine,
  });
  const request = (command: Omit<ChangeMemberCommand, 'kind' | 'peerUrls'>) =>
    confChanges.append(encodeCommand(ID, { kind: 'changeMember', peerUrls: [], ...command }), LEVEL);
  return Object.assign(request, { machine });
}

describe('membership change validation', () => {
  it.each(['add', 'addLearner'] as const)('rejects %s with the ID of a removed member', (change) => {
    const request = changes();
    const detail = 'member 4 was removed, and its id cannot be reused';
    expect(request({ change, id: 4n })).toMatchObject({
      reason: 'refused',
      refusal: { code: 'MEMBER_NOT_FOUND', detail },
    });
    expect(request({ change, id: 5n })).toMatchObject({ ok: true });
  });

  it('returns MEMBER_NOT_FOUND for promoting, removing or updating a removed member', () => {
    const request = changes();
    for (const change of ['promote', 'remove', 'update'] as const) {
      expect(request({ change, id: 4n })).toMatchObject({ refusal: { code: 'MEMBER_NOT_FOUND', detail: 'member 4' } });
    }
  });

  it('refuses to promote a learner that has never started', () => {
    const request = changes();
    request.machine.apply({ kind: 'changeMember', change: 'add', id: 5n, peerUrls: ['http://m5'] }, 1, 2);
    const promote = { change: 'promote', id: 5n } as const;
    expect(request(promote)).toMatchObject({ reason: 'refused', refusal: { code: 'LEARNER_NOT_READY' } });
    request.machine.apply({ kind: 'publishMember', id: 5n, name: 'm5', clientUrls: [] }, 1, 3);
    expect(request(promote)).toMatchObject({ ok: true });
  });
});
