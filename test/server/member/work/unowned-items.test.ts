import { describe, expect, it } from 'vitest';
import { itemId } from '../../../../common/platform/item-id.ts';
import { encodeWorker } from '../../../../common/recipes/sets.ts';
import { bytesFrom, byteStringFrom } from '../../../../server/lib/bytes.ts';
import { recipeObject } from '../../../../server/member/recipe-index.ts';
import { idOfKey, UnownedItems } from '../../../../server/member/work/unowned-items.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';

const SET = recipeObject('work-sets/', 'work-sets/hub/');

/** A set whose worker owns `owned` items, and whose revisions are all a minute old. */
function startSet(owned: number) {
  const machine = StateMachine.create({ members: [] });
  const put = (key: string, value = '', lease = 1n) =>
    machine.apply({ kind: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false });
  machine.apply({ kind: 'leaseGrant', id: 1n, ttlMs: 10_000 });
  put(`${SET.prefix}workers/1`, encodeWorker({ name: 'a', prefix: 't/' }));
  for (let place = 0; place < owned; place += 1) for (const under of ['t/', `${SET.prefix}owners/`]) put(under + place);
  const unowned = new UnownedItems(itemId);
  const check = async (keysLeft = 10_000) => {
    let slices = 0;
    const search = { keysLeft, isComplete: true, pause: async () => (slices += 1) > 0, mayReveal: () => true };
    const [problem] = await unowned.check({ machine, ageOf: () => 60_000, itemId }, SET, search, 0);
    return { problem, slices, visited: keysLeft - search.keysLeft, isComplete: search.isComplete };
  };
  return { machine, put, check };
}

describe('UnownedItems', () => {
  it('searches in slices, and visits no key of a healthy set again', async () => {
    const { put, check } = startSet(2_000);
    expect(await check()).toMatchObject({ problem: undefined, visited: 2_000, slices: 4 });
    expect(await check()).toMatchObject({ problem: undefined, visited: 0 });
    put('t/new');
    expect(await check()).toMatchObject({ problem: { count: 1, items: [{ item: 'new' }] } });
  });

  it('keeps a finding while a deleted item still has its owner', async () => {
    const { put, check } = startSet(1);
    put('t/new');
    await check();
    put(`${SET.prefix}owners/deleted`);
    expect(await check()).toMatchObject({ problem: { count: 1 } });
  });

  it('does not report the last item of a stopping worker, which has deleted its own key', async () => {
    const { machine, put, check } = startSet(1);
    machine.apply({ kind: 'leaseGrant', id: 2n, ttlMs: 10_000 });
    put(`${SET.prefix}owners/0`, '', 2n);
    expect(await check()).toMatchObject({ problem: undefined, visited: 1 });
  });

  it('pauses after each long key, and ends at its limit', async () => {
    const { put, check } = startSet(0);
    for (const start of ['a', 'b', 'c']) put(`t/${start.padEnd(300_000)}`);
    expect(await check()).toMatchObject({ problem: { count: 3 }, slices: 3, isComplete: true });
    expect(await check(2)).toMatchObject({ problem: { count: 2 }, isComplete: false });
  });
});

it('idOfKey returns the ID that the workers use', () => {
  const keys = [
    ...Array.from({ length: 256 }, (_, byte) => `a${String.fromCharCode(byte)}`),
    '',
    'k'.repeat(128),
    'k'.repeat(129),
  ];
  expect(keys.map((key) => idOfKey(key, itemId))).toEqual(
    keys.map((key) => byteStringFrom(Buffer.from(itemId(bytesFrom(key))))),
  );
});
