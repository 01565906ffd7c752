import { describe, expect, it } from 'vitest';
import type { Command } from '../../../server/state/model/command.ts';
import type { Applied, Event } from '../../../server/state/model/result.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { del, put, txn } from '../../server/node/requests.ts';
import { grant, revoke } from '../../server/state/commands.ts';
import { LeaseSpec, type LoggedEntry } from './lease-spec.ts';

type Tamper = (applied: Applied) => Applied;

const TERM = 2;
const honest: Tamper = (applied) => applied;

/** Applies commands to a real state machine, and lets a test corrupt the results before the checker sees them. */
class Log {
  readonly machine = StateMachine.create({ members: [] });
  readonly spec = new LeaseSpec();
  #index = 0;

  take(command: Command, { tamper = honest, term = TERM }: { tamper?: Tamper; term?: number } = {}): readonly string[] {
    this.#index += 1;
    const index = this.#index;
    const applied = tamper(this.machine.apply(command, term, index));
    const entry: LoggedEntry = { index, term, atMs: 100 * index, command, applied };
    return this.spec.take(entry);
  }

  get differences(): readonly string[] {
    const { leases } = this.machine;
    return this.spec.differencesFrom(leases.all(), (id) => leases.keysOf(id));
  }
}

const under = (lease: bigint, key: string): Command => put(key, `${key} under ${lease}`, { lease });
/** Builds an expiry command from pairs of lease ID and the index of its grant entry. */
const expire = (...leases: readonly (readonly [bigint, number])[]): Command => ({
  kind: 'leaseExpire',
  term: TERM,
  leases: leases.map(([id, grantedIndex]) => ({ id, grantedIndex })),
});
const note = (id: bigint, grantedIndex: number, remainingMs: number): Command => ({
  kind: 'leaseCheckpoint',
  term: TERM,
  leases: [{ id, grantedIndex, remainingMs }],
});

function logWith(...commands: readonly Command[]): Log {
  const log = new Log();
  for (const command of commands) expect(log.take(command)).toEqual([]);
  return log;
}

const withEvents =
  (change: (events: readonly Event[]) => readonly Event[]): Tamper =>
  (applied) => ({ ...applied, events: change(applied.events) });

describe('the reference model of leases', () => {
  it('accepts a correctly applied log of grants, puts, expiries and revokes', () => {
    const log = logWith(
      under(0n, 'a'),
      grant(7n, 5000),
      grant(8n, 5000),
      grant(7n, 5000),
      under(7n, 'c'),
      under(7n, 'a'),
      under(8n, 'b'),
      txn({ success: [put('d', '1', { lease: 7n }), put('e', '2', { lease: 8n }), del('b')] }),
      put('c', 'free again'),
      under(9n, 'f'),
      note(7n, 2, 1000),
      note(7n, 2, 0),
      note(7n, 4, 1000),
      note(8n, 3, 9000),
      note(9n, 1, 1000),
      expire([7n, 4], [8n, 4]),
      expire([7n, 2], [9n, 1], [8n, 3], [7n, 2]),
      revoke(8n),
      grant(8n, 5000),
      expire([8n, 3]),
      revoke(8n),
    );
    expect(log.differences).toEqual([]);
    const told = log.spec.lives.map(({ id, granted, ended }) => [id, granted.index, ended?.cause, ended?.keys]);
    expect(told).toEqual([
      ['7', 2, 'expired', ['a', 'd']],
      ['8', 3, 'expired', ['e']],
      ['8', 19, 'revoked', []],
    ]);
  });

  it('tracks the keys that the executed branch of a nested transaction attaches', () => {
    const inner = txn({ success: [put('a', '1', { lease: 7n })], failure: [put('b', '1', { lease: 8n })] });
    const log = logWith(grant(7n, 5000), txn({ success: [inner], failure: [put('c', '1', { lease: 8n })] }));
    expect(log.differences).toEqual([]);
    expect(log.spec.lives[0]?.keys.at(-1)?.keys).toEqual(['a']);
  });

  it('records which leases existed, and their attached keys, at every point in time', () => {
    const { spec } = logWith(
      grant(7n, 5000),
      under(7n, 'b'),
      under(7n, 'a'),
      del('b'),
      grant(8n, 5000),
      expire([7n, 1]),
    );
    expect(spec.lives[0]?.keys.map(({ atMs, keys }) => [atMs, keys])).toEqual([
      [100, []],
      [200, ['b']],
      [300, ['a', 'b']],
      [400, ['a']],
    ]);
    expect(spec.firstListed(1, [])).toBe(0);
    expect(spec.firstListed(3, ['7'])).toBe(300);
    expect(spec.firstListed(4, ['8', '7'])).toBe(500);
    expect(spec.firstListed(5, ['8'])).toBe(600);
    expect(spec.firstListed(5, ['7', '8'])).toBeUndefined();
    expect([...spec.live].map(({ id }) => id)).toEqual(['8']);
  });

  it('ignores expiries and checkpoints proposed by the leader of another term', () => {
    const log = logWith(grant(7n, 5000), under(7n, 'a'));
    expect(log.take(expire([7n, 1]), { term: TERM + 1 })).toEqual([]);
    expect(log.take(note(7n, 1, 1000), { term: TERM + 1 })).toEqual([]);
    expect(log.differences).toEqual([]);
    expect(log.spec.lives[0]?.ended).toBeUndefined();
  });
});

describe('the reference model of leases, given a duplicate write', () => {
  const again = (log: Log, command: Command, applied: Applied): readonly string[] =>
    log.spec.take({ index: 9, term: TERM, atMs: 900, command, applied, takesEffect: false });
  const told: Applied = { outcome: { ok: true, result: { kind: 'leaseRevoke' } }, revision: 1, events: [], writes: [] };

  it('reports no violation if the server returns the cached response and changes no state', () => {
    const log = logWith(grant(7n, 5000), under(7n, 'a'));
    expect(again(log, revoke(7n), told)).toEqual([]);
    expect(again(log, grant(8n, 5000), told)).toEqual([]);
    expect(log.differences).toEqual([]);
    // The duplicate reported its original revision, which the checker must not take as the store's.
    expect(log.take(revoke(7n))).toEqual([]);
  });

  it('reports a violation if the duplicate takes effect and deletes a key', () => {
    const log = logWith(grant(7n, 5000), under(7n, 'a'));
    const { events } = log.machine.apply(revoke(7n), TERM, 9);
    expect(again(log, revoke(7n), { ...told, events })).toEqual(['entry 2/9, leaseRevoke: it did 3.0 delete a']);
  });
});

describe('the reference model of leases detects an expiry or revoke that', () => {
  const two = (): Log => logWith(grant(7n, 5000), under(7n, 'b'), under(7n, 'a'), put('c', 'free'));

  const tamperings: readonly (readonly [string, Tamper, string])[] = [
    [
      'leaves one attached key',
      withEvents((events) => events.slice(1)),
      'it did 5.1 delete b, and should have done 5.0 delete a',
    ],
    [
      'leaves all attached keys',
      (applied) => ({ ...applied, events: [], revision: 4 }),
      'it did nothing, and should have done',
    ],
    ['deletes its keys in the wrong order', withEvents((events) => events.toReversed()), 'it did 5.1 delete b, 5.0'],
    [
      'deletes its keys in two revisions',
      withEvents((events) => events.map((event, sub) => ({ ...event, revision: { main: 5 + sub, sub: 0 } }))),
      'it did 5.0 delete a, 6.0 delete b',
    ],
    [
      'deletes an unattached key',
      withEvents((events) => events.map((event) => ({ ...event, kv: { ...event.kv, key: 'c' } }))),
      'it did 5.0 delete c',
    ],
    ['advances the revision by two', (applied) => ({ ...applied, revision: 6 }), 'it left revision 6, not 5'],
    [
      'reports the wrong delete cause',
      withEvents((events) => events.map((event) => ({ ...event, cause: 'delete' as const }))),
      '5.0 delete a has the cause delete',
    ],
  ];
  it.each(tamperings)('%s', (_, tamper, violation) => {
    for (const command of [expire([7n, 1]), revoke(7n)]) {
      expect(two().take(command, { tamper })).toContainEqual(expect.stringContaining(violation));
    }
  });

  it('takes effect although the leader of another term proposed it', () => {
    const log = two();
    const term = TERM + 1;
    const tamper: Tamper = () => log.machine.apply(expire([7n, 1]), TERM);
    expect(log.take(expire([7n, 1]), { term, tamper })).toContainEqual(
      expect.stringContaining('and should have done nothing'),
    );
    expect(log.differences).toEqual(['lease 7 is missing']);
  });
});

describe('the reference model of leases detects', () => {
  it('a key attached to a nonexistent lease', () => {
    const tamper: Tamper = (applied) => ({
      ...applied,
      outcome: { ok: true, result: { kind: 'put', prevKv: undefined } },
    });
    expect(logWith(grant(7n, 5000)).take(under(8n, 'a'), { tamper })).toContainEqual(
      expect.stringContaining('a was put under lease 8, which is not there'),
    );
  });

  it('a key whose lease differs from the lease in its put', () => {
    const tamper = withEvents((events) => events.map((event) => ({ ...event, kv: { ...event.kv, lease: 0n } })));
    expect(logWith(grant(7n, 5000)).take(under(7n, 'a'), { tamper })).toContainEqual(
      expect.stringContaining('a has lease 0'),
    );
  });

  it("a client's delete that is reported as a lease expiry", () => {
    const tamper = withEvents((events) => events.map((event) => ({ ...event, cause: 'leaseExpired' as const })));
    expect(logWith(put('a', 'x')).take(del('a'), { tamper })).toContainEqual(
      expect.stringContaining('a has the cause leaseExpired'),
    );
  });

  it('a successful grant of an existing ID, and a rejection of a valid grant or revoke', () => {
    const taken: Tamper = (applied) => ({ ...applied, outcome: { ok: true, result: { kind: 'leaseRevoke' } } });
    const refused: Tamper = (applied) => ({ ...applied, outcome: { ok: false, code: 'LEASE_EXISTS', detail: '' } });
    expect(logWith(grant(7n, 5000)).take(grant(7n, 5000), { tamper: taken })).toContainEqual(
      expect.stringContaining('granted'),
    );
    expect(logWith(grant(7n, 5000)).take(grant(8n, 5000), { tamper: refused })).toContainEqual(
      expect.stringContaining('refused'),
    );
    expect(logWith(grant(7n, 5000)).take(revoke(7n), { tamper: refused })).toContainEqual(
      expect.stringContaining('refused'),
    );
  });

  it('stored leases that do not match the log', () => {
    const log = logWith(grant(7n, 5000), under(7n, 'a'), note(7n, 1, 1000));
    log.machine.apply(note(7n, 1, 2000), TERM);
    expect(log.differences).toEqual(['lease 7 has 5000 ms and 2000 checkpointed, not 5000 and 1000']);
    log.machine.apply(under(7n, 'b'));
    expect(log.differences).toEqual(['lease 7 has the keys a, b, expected a']);
    log.machine.apply(grant(8n, 5000));
    log.machine.apply(revoke(7n));
    expect(log.differences).toEqual(['lease 7 is missing', 'lease 8 is there and should not be']);
  });
});
