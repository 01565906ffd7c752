/** The promises of a set about broken items, workers and databases, for a fleet of any shape. */
import { expect } from 'vitest';
import { isLive } from '../../../../../client/index.ts';
import { type Fault, type FleetOptions, PROGRESS_TIMEOUT, startFleet } from '../fleet.ts';

export const MINUTE = 60_000;

export interface Shape extends FleetOptions {
  readonly count: number;
  /** How long the items run before the fault begins. */
  readonly ageMs?: number;
  /** Happens 25 s after the fault has begun. The last worker is the one that crashes. */
  readonly event?: 'join' | 'crash';
  readonly seed?: number;
}

async function setUp({ count, ageMs = 0, event, seed, ...options }: Shape, fault: Fault) {
  const { workerCount = 3, rebalanceDelay = 0, progressTimeout = PROGRESS_TIMEOUT, noticeMsOf } = options;
  const fleet = await startFleet(count, options, seed);
  const { cluster, workers, join, startsIn } = fleet;
  await cluster.advance(ageMs + 2 * rebalanceDelay);
  const noticeMs = Math.max(...Array.from({ length: count }, (_, index) => noticeMsOf?.(index + 1) ?? 0));
  const alive = new Map(Object.entries(workers));
  const causeEvent = async (): Promise<void> => {
    await cluster.advance(25_000);
    if (event === 'join') return void alive.set('new', await join('new'));
    const [name = '', worker] = [...alive].at(-1) ?? [];
    worker?.kill();
    alive.delete(name);
  };
  const finalCount = workerCount + (event === undefined ? 0 : { join: 1, crash: -1 }[event]);
  const even = Array.from({ length: finalCount }, (_, index) => Math.floor((count + index) / finalCount));
  const evenShares = even.filter((share) => share > 0);
  return {
    ...fleet,
    /** The longest time from the start of a run until it fails. */
    failsAfterMs: noticeMs + (fault === 'throw' ? 0 : progressTimeout),
    hasRemainder: count % finalCount > 0,
    evenShares,
    isEven: () => fleet.shares().join() === evenShares.join(),
    /** Returns the starts of the first `ms` of the fault, which include the event. */
    begin: (ms: number) => (event === undefined ? startsIn(ms) : startsIn(Math.max(0, ms - 25_000), causeEvent)),
    notLive: () => [...alive].flatMap(([name, { client }]) => (isLive(client) ? [] : name)),
  };
}

const keysIn = (starts: readonly { readonly key: string }[]): string[] => starts.map(({ key }) => key);
const repeated = (keys: readonly string[]): string[] => keys.filter((key, index) => keys.indexOf(key) < index);

/** The last start may not have failed yet. A repeated error is stored when the number of failures has doubled. */
export function storedFailuresMin(starts: number, fault: Fault): number {
  return fault === 'throw' ? starts / 2 : starts - 1;
}

/** One broken item restarts no other, starts at most 40 times in ten minutes, and works within a minute of its repair. */
export async function checkBrokenItem(shape: Shape, fault: Fault): Promise<void> {
  const fleet = await setUp(shape, fault);
  const { set, workers, world, working, startsIn, shares, keysOf } = fleet;
  // Without the broken item, its worker may have two items less than the others.
  const owned = Object.keys(workers).map(keysOf);
  const [broken = ''] = owned.filter(({ length }) => length > 0).sort((a, b) => a.length - b.length)[0] ?? [];
  const firstWorker = working.get(broken)?.worker;
  world.faultOf = (key) => key === broken && fault;
  const starts = await fleet.begin(10 * MINUTE);
  const others = keysIn(starts).filter((key) => key !== broken);
  expect(shape.event === undefined ? others : repeated(others), 'restarts of other items').toEqual([]);
  expect(starts.some(({ key, worker }) => key === broken && worker !== firstWorker)).toBe(true);
  expect(fleet.notLive()).toEqual([]);
  expect(starts.length - others.length).toBeLessThanOrEqual(40);
  if (!shape.isPartitions) {
    const status = await set.status(broken);
    expect(status).toMatchObject({ state: 'failing', error: expect.stringMatching(/is broken|progressTimeout/) });
    expect(status?.failures).toBeGreaterThanOrEqual(storedFailuresMin(starts.length - others.length, fault));
    for (const { client } of Object.values(workers)) expect(client.stats().abandonedCallbacks).toBe(0);
  }
  // A partition does not run beside its hung callbacks.
  if (shape.isPartitions && fault === 'block') return;
  world.faultOf = () => false;
  const later = [...(await startsIn(Math.max(MINUTE, (shape.progressTimeout ?? 0) + 2_000)))];
  expect(working.has(broken)).toBe(true);
  later.push(...(await startsIn(MINUTE + 2 * fleet.failsAfterMs + (shape.rebalanceDelay ?? 0))));
  // A worker on which the item has never failed keeps it for up to half an hour.
  if (!fleet.isEven()) later.push(...(await startsIn(31 * MINUTE)));
  // The repaired item can make its worker's share one of the larger ones, of which another worker may then give up one.
  expect(keysIn(later).filter((key) => key !== broken).length).toBeLessThanOrEqual(fleet.hasRemainder ? 1 : 0);
  expect(shares()).toEqual(fleet.evenShares);
  if (!shape.isPartitions) expect(await set.status(broken)).toMatchObject({ state: 'running', failures: 0 });
}

/** The items of broken workers move within 90 s, few starts follow, and the workers get their shares back. */
export async function checkBrokenWorkers(shape: Shape, fault: Fault, names = ['a']): Promise<void> {
  const fleet = await setUp(shape, fault);
  const { cluster, world, working, startsIn, shares, keysOf } = fleet;
  const own = new Set(names.flatMap(keysOf));
  world.faultOf = (_, worker) => names.includes(worker) && fault;
  // Each item must fail before it moves, possibly on each broken worker.
  const first = await fleet.begin(Math.max(90_000, names.length * fleet.failsAfterMs + 45_000));
  const further = [...(await startsIn(shape.event === 'crash' ? (shape.rebalanceDelay ?? 0) : 0))];
  expect(shape.count - working.size, 'items that do not work').toBeLessThanOrEqual(names.length);
  further.push(...(await startsIn(10 * MINUTE)));
  const others = keysIn([...first, ...further]).filter((key) => !own.has(key));
  if (shape.event === undefined) expect(others, 'restarts of other items').toEqual([]);
  const limit = 15 * names.length + (shape.event === undefined ? 0 : shape.count / 2);
  expect(further.length, 'further starts').toBeLessThanOrEqual(limit);
  if (shape.count >= 30) expect(fleet.notLive()).toEqual(fault === 'block' ? names : []);
  if (shape.isPartitions && fault === 'block') return;
  world.faultOf = () => false;
  const isRestored = (): boolean => fleet.isEven() && fleet.notLive().length === 0;
  for (let minute = 0; minute < 30 && !isRestored(); minute += 1) await cluster.advance(MINUTE);
  expect([shares(), fleet.notLive(), world.overlaps]).toEqual([fleet.evenShares, [], 0]);
}

/** All items work within 45 s after their database has returned, and the shares become even. */
export async function checkDatabaseOutage(shape: Shape, fault: Fault, ms: number): Promise<void> {
  const fleet = await setUp(shape, fault);
  const { cluster, world, working, startsIn, shares } = fleet;
  world.faultOf = () => fault;
  await fleet.begin(ms);
  if (shape.event === undefined) expect(fleet.notLive()).toEqual([]);
  world.faultOf = () => false;
  // A hung callback notices the repair only by its stall.
  const hangsMs = fault === 'throw' ? 0 : (shape.progressTimeout ?? PROGRESS_TIMEOUT);
  const crashMs = shape.event === 'crash' && ms < MINUTE ? (shape.rebalanceDelay ?? 0) : 0;
  const worked = keysIn(await startsIn(Math.max(45_000, hangsMs + 3_000) + crashMs));
  expect(new Set([...worked, ...working.keys()]).size).toBe(shape.count);
  for (let minute = 0; minute < 10 && !fleet.isEven(); minute += 1) await cluster.advance(MINUTE);
  expect([shares(), fleet.notLive(), world.overlaps]).toEqual([fleet.evenShares, [], 0]);
}

/** Each healthy item restarts once in a rolling deploy beside a broken item. */
export async function checkDeploy(shape: Shape, fault: Fault, isSurge: boolean): Promise<void> {
  const fleet = await setUp({ ...shape, rebalanceDelay: MINUTE }, fault);
  const { workers, world, join, startsIn, shares } = fleet;
  world.faultOf = (key) => key === 't2' && fault;
  await startsIn(2 * MINUTE + fleet.failsAfterMs);
  const starts = await startsIn(2 * MINUTE, async () => {
    for (const [name, { stop }] of Object.entries(workers)) {
      const steps = [stop, () => join(`${name}2`)];
      for (const step of isSurge ? steps.toReversed() : steps) await startsIn(15_000, step);
    }
  });
  const healthy = keysIn(starts).filter((key) => key !== 't2');
  expect(new Set(healthy).size).toBe(shape.count - 1);
  // If the broken item has had one of the smaller shares, one more move makes the shares even.
  expect(repeated(healthy).length, 'second restarts').toBeLessThanOrEqual(fleet.hasRemainder ? 1 : 0);
  expect(Math.max(...shares()) - Math.min(...shares())).toBeLessThanOrEqual(1);
}
