import { beforeAll, describe, expect, it } from 'vitest';
import { type Transition, TRANSITIONS } from '../../../../client/core/grant-fate.ts';
import { GrantWorld, type Variant } from './grant-world.ts';

interface Order {
  readonly variant: Variant;
  readonly events: readonly string[];
}

const VARIANTS = [false, true].flatMap((isBound) => [false, true].map((isCacheable) => ({ isBound, isCacheable })));
/** The shortest orders that use a transition are enough to show that it is wrong. */
const ORDERS_PER_MUTANT = 1_000;
const table = TRANSITIONS as Record<string, Record<string, Transition | undefined>>;
const CELLS = Object.entries(table).flatMap(([state, row]) =>
  Object.entries(row).map(([event, transition]) => ({ state, event, transition: transition as Transition })),
);

async function play({ variant, events }: Order): Promise<GrantWorld> {
  const world = await new GrantWorld(variant).start();
  for (const event of events) await world.step(event);
  return world;
}

/** Plays every order of events, breadth-first. Orders that lead to the same state are continued only once. */
async function enumerate() {
  const orders: Order[] = VARIANTS.map((variant) => ({ variant, events: [] }));
  const seen = new Set<string>();
  const ordersByCell = new Map(CELLS.map((cell) => [cell, [] as Order[]]));
  let used = new Set<(typeof CELLS)[number]>();
  for (const cell of CELLS) {
    const get = (): Transition => (used.add(cell), cell.transition);
    Object.defineProperty(table[cell.state], cell.event, { get, configurable: true });
  }
  for (const order of orders) {
    used = new Set();
    try {
      const world = await play(order);
      const key = JSON.stringify([order.variant, world.signature, [...used].at(-1)?.transition[0]]);
      const next = Object.entries(world.events()).filter(([, event]) => event !== false && !seen.has(key));
      seen.add(key);
      for (const [event] of next) orders.push({ ...order, events: [...order.events, event] });
      await world.finish();
    } catch (error) {
      throw new Error(`${JSON.stringify(order)}: ${String(error)}`, { cause: error });
    }
    for (const cell of used) ordersByCell.get(cell)?.push(order);
  }
  for (const { state, event, transition } of CELLS) setCell(state, event, transition);
  return { orders, ordersByCell };
}

function setCell(state: string, event: string, value: Transition | undefined): void {
  Object.defineProperty(table[state], event, { value, configurable: true, enumerable: true });
}

/** Returns the transition without its effect, and with each other target state or cleanup. */
function mutantsOf({
  state: from,
  event,
  transition: [next, cleanup],
}: (typeof CELLS)[number]): (Transition | undefined)[] {
  const finals = ['released', 'unproven', 'lost', 'evicted'] as const;
  // No release is sent once the lease has ended, so those two cleanups would change nothing.
  const cleanups =
    event === 'leaseEnded' || from === 'committingExpired' ? ['cached'] : ['gone', 'cached', 'now', 'afterDelay'];
  // The end of the lease also fails a pending release, which leads from `committingExpired` to the same final state.
  const isReleaseEnded = event === 'leaseEnded' && from.startsWith('releasing');
  const states = Object.keys(table).filter((state) => !isReleaseEnded || state !== 'committingExpired');
  const others = [
    ...states.map((state) => [state]),
    ...finals.map((state) => [state, cleanup ?? 'gone']),
    ...(cleanup === undefined ? [] : cleanups.map((other) => [next, other])),
  ];
  return [undefined, ...(others.filter(([a, b]) => a !== next || b !== cleanup) as unknown as Transition[])];
}

async function fails(order: Order): Promise<boolean> {
  try {
    await (await play(order)).finish();
    return false;
  } catch {
    return true;
  }
}

describe('every order of the events of a lock', () => {
  let result: Awaited<ReturnType<typeof enumerate>>;
  beforeAll(async () => void (result = await enumerate()), 600_000);

  it('keeps the rules, and uses every transition', () => {
    expect(CELLS.filter((cell) => result.ordersByCell.get(cell)?.length === 0)).toEqual([]);
  });

  it.each(CELLS)('breaks a rule if the transition of $state on $event is wrong', async (cell) => {
    const survivors: string[] = [];
    for (const mutant of mutantsOf(cell)) {
      setCell(cell.state, cell.event, mutant);
      let isCaught = false;
      for (const order of result.ordersByCell.get(cell)?.slice(0, ORDERS_PER_MUTANT) ?? [])
        if ((isCaught = await fails(order))) break;
      if (!isCaught) survivors.push(String(mutant));
    }
    setCell(cell.state, cell.event, cell.transition);
    expect(survivors).toEqual([]);
  });
});
