import type { ClusterEvent } from '@quorate/client';
import { describe, expect, it } from 'vitest';
import { mergeEvents } from '../../ctl/inspect/events.js';

type Given = readonly [seconds: number, kind: string, text: string, rest?: Partial<ClusterEvent>];

type Logs = Readonly<Record<string, readonly Given[]>>;

function membersOf(logs: Logs) {
  const none = { names: '', lock: new Uint8Array(), client: '', user: '', logIndex: 0 };
  return Object.entries(logs).map(([name, given]) => ({
    name,
    events: given.map(([seconds, kind, text, rest], number) => ({
      ...none,
      number,
      wallTimeMs: seconds * 1_000,
      kind,
      text,
      ...rest,
    })),
  }));
}

function merged(logs: Logs): readonly string[] {
  return mergeEvents(membersOf(logs)).map(
    (event) => `${event.wallTimeMs / 1_000} ${event.members.join()}: ${event.text}`,
  );
}

describe('mergeEvents', () => {
  it('identifies an event by its log entry, and keeps its earliest time', () => {
    const at = (seconds: number, logIndex: number): Given => [seconds, 'grant-expired', 'lost', { logIndex }];
    expect(merged({ a: [at(600, 5), at(600, 5)], b: [at(1, 5), at(1, 5)], c: [at(2, 6)] })).toEqual([
      '1 b,a: lost',
      '1 b,a: lost',
      '2 c: lost',
    ]);
  });

  it('lists an election once, although each member words it differently or learns of it after a restart', () => {
    expect(
      merged({
        a: [
          [1, 'leader-lost', 'c is no longer the leader: it has been silent for 1 s'],
          [2, 'peer-lost', 'c has not responded for 1 s'],
          [3, 'leader-known', 'this member leads in term 3'],
        ],
        b: [
          [1, 'leader-lost', 'c is no longer the leader: its connections closed'],
          [2, 'peer-lost', 'c has not been connected for 2 s'],
          [90, 'peer-lost', 'c has not been connected for 2 s'],
        ],
        c: [[900, 'leader-known', 'a leads in term 3']],
      }),
    ).toEqual([
      '1 a,b: c is no longer the leader: it has been silent for 1 s',
      '2 a,b: c has not responded for 1 s',
      '3 a,c: a leads in term 3',
      '90 b: c has not been connected for 2 s',
    ]);
  });

  it('matches the events of an older release by their time and names', () => {
    const forced = (names: string, logIndex = 0): Given => [1, 'grant-forced', 'forced', { names, logIndex }];
    const old = [forced('"y", token 2'), forced('"x", token 1, by "root"')];
    expect(merged({ a: [forced('"x", token 1, client "w", by "root"', 5)], old })).toEqual([
      '1 a,old: forced',
      '1 old: forced',
    ]);
  });

  it('keeps the lock, client and user of an event that a member of an older release observed first', () => {
    const details = {
      names: '"x", token 1, client "w"',
      lock: Buffer.from('x'),
      client: 'w',
      user: 'root',
      logIndex: 5,
    };
    const members = membersOf({
      old: [[1, 'grant-forced', 'forced', { names: '"x", token 1' }]],
      a: [[2, 'grant-forced', 'forced', details]],
    });
    expect(mergeEvents(members)).toMatchObject([{ ...details, wallTimeMs: 1_000, members: ['old', 'a'] }]);
  });

  it('lists one summary per period, although the counts of the members differ', () => {
    const summary = (seconds: number, count: number): Given => [
      seconds,
      'grants-lost',
      `${count}`,
      { logIndex: count },
    ];
    expect(merged({ a: [summary(5, 90), summary(65, 50)], b: [summary(6, 91), summary(66, 49)] })).toEqual([
      '5 a,b: 90',
      '65 a,b: 50',
    ]);
  });
});
