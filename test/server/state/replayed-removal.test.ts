/** A member that joins starts with the present member list, and may then apply the log from its first entry. */
import { expect, it } from 'vitest';
import type { ChangeMemberCommand } from '../../../server/state/model/command.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';

const member = (id: bigint) => ({ id, name: `m${id}`, peerUrls: [`http://m${id}:2380`], clientUrls: [] });
const CHANGES: readonly ChangeMemberCommand[] = [
  { kind: 'changeMember', change: 'remove', id: 2n, peerUrls: [] },
  { kind: 'changeMember', change: 'replace', id: 3n, replaces: 2n, peerUrls: ['http://m3:2380'] },
];

it.each(CHANGES)('a member that joined after a $change clears the alarms of the former member too', (change) => {
  const lists = { founder: [1n, 2n].map(member), joiner: [member(1n), { ...member(2n), isRemoved: true }, member(3n)] };
  for (const [name, members] of Object.entries(lists)) {
    const machine = StateMachine.create({ members });
    const alarm = { member: 2n, type: 'noSpace', isOwn: true } as const;
    machine.apply({ kind: 'changeAlarm', change: 'raise', alarm }, 1, 1);
    expect(machine.alarms.all(), name).toEqual([alarm]);
    const { writes } = machine.apply(change, 1, 2);
    expect(machine.alarms.all(), name).toEqual([]);
    expect(writes, name).toContainEqual({ kind: 'deleteAlarm', alarm });
  }
});
