import type { ClusterEvent } from '../../../client/index.ts';
import { describe, expect, it } from 'vitest';
import { mergeEvents } from '../../../ctl/inspect/events.ts';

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

  it('lists a lost lock once, although release 0.11 omits its lease', () => {
    const named = (names: string): Given => [1, 'grant-revoked', 'lost', { logIndex: 5, names }];
    expect(merged({ a: [named('token 1, lease 1')], b: [named('token 1')] })).toEqual(['1 a,b: lost']);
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

  it('matches events without a log entry by their time and names', () => {
    const failing = (seconds: number, names: string): Given => [seconds, 'items-failing', 'failing', { names }];
    expect(merged({ a: [failing(1, 'x')], b: [failing(2, 'y'), failing(3, 'x')], c: [failing(9, 'x')] })).toEqual([
      '1 a,b: failing',
      '2 b: failing',
      '9 c: failing',
    ]);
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
