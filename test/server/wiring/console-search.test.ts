import { describe, expect, it } from 'vitest';
import { SLICE_ITEMS } from '../../../server/member/sliced-scan.ts';
import { MEMBER } from '../../../server/state/model/caller.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { locksOfClient, searchLeases, searchLocks } from '../../../server/wiring/console-search.ts';
import { grant, revoke } from '../state/commands.ts';
import { acquire } from '../state/grant-commands.ts';

const COUNT = 2 * SLICE_ITEMS + 1;
const lockOf = (id: number): string => `mutex/${String(id).padStart(5, '0')}`;

/** Grants the leases in descending order, each with one lock. */
function start(betweenSlices?: (machine: StateMachine) => void) {
  const machine = StateMachine.create({ members: [] });
  for (let id = COUNT; id > 0; id -= 1) {
    machine.apply(grant(BigInt(id)));
    const metadata = id === COUNT ? 'app 2026-01-01T00:00:00.000Z' : `app ${id}`;
    machine.apply(acquire(`a${id}`, BigInt(id), { names: [lockOf(id)], metadata }));
  }
  const clock = {
    pauses: 0,
    defer(resume: () => void) {
      clock.pauses += 1;
      betweenSlices?.(machine);
      resume();
    },
  };
  return { node: { machine, timedLease: () => undefined }, clock };
}

describe("the console's searches", () => {
  it('find each lock once, and yield after each slice', async () => {
    const deps = start();
    const found = await searchLocks(deps, MEMBER, { prefix: '', part: 'x/', limit: Infinity });
    expect(found).toEqual(Array.from({ length: COUNT }, (_, index) => lockOf(index + 1)));
    expect(deps.clock.pauses).toBe(2);
  });

  it('stop at the limit and at the end of the prefix', async () => {
    const deps = start();
    expect(await searchLocks(deps, MEMBER, { prefix: '', part: '7', limit: 2 })).toEqual([lockOf(7), lockOf(17)]);
    expect(await searchLocks(deps, MEMBER, { prefix: 'mutex/0000', part: '7', limit: 2 })).toEqual([lockOf(7)]);
    expect(deps.clock.pauses).toBe(0);
  });

  it("find the lock of a client's cron run, and none of a client with a longer name", async () => {
    expect(await locksOfClient(start(), MEMBER, 'app', 10)).toMatchObject([{ name: lockOf(COUNT) }]);
  });

  it('omit what the user may no longer read when they end', async () => {
    const deny = (machine: StateMachine) => Object.assign(machine, { authorize: () => ({ ok: false }) });
    const search = { from: undefined, matches: () => true, limit: 3 };
    expect.soft(await searchLeases(start(deny), MEMBER, search)).toEqual([]);
    expect.soft(await searchLocks(start(deny), MEMBER, { prefix: '', part: '00001', limit: 3 })).toEqual([]);
    expect.soft(await locksOfClient(start(deny), MEMBER, 'app 1', 3)).toEqual([]);
  });

  it('return the lowest matching lease IDs, each once, while a lease is granted again', async () => {
    const from = BigInt(COUNT - 9);
    const deps = start((machine) => {
      machine.apply(revoke(from));
      machine.apply(grant(from));
    });
    const search = { from, matches: (id: bigint) => id !== from + 1n, limit: 3 };
    expect(await searchLeases(deps, MEMBER, search)).toEqual([from, from + 2n, from + 3n]);
    expect(deps.clock.pauses).toBe(2);
  });
});
