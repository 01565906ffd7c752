/**
 * Bounds the work of a log entry that frees many lock names at once. It counts queue checks instead of measuring time.
 */
import { afterAll, expect, it } from 'vitest';
import type { GrantEntry, NewRequest } from '../../../../server/state/model/grant-entry.ts';
import { ENTRIES_PER_LEASE_MAX, NAMES_PER_ENTRY_MAX } from '../../../../server/state/grant/grant-limits.ts';
import { GrantQueue } from '../../../../server/state/grant/grant-queue.ts';
import { GrantTable } from '../../../../server/state/grant/grant-table.ts';
import { acquire } from '../grant-commands.ts';

const HOLDER = 1n;
const WAITER = 2n;

/** The number of queue checks so far. A spy is not used, because it would record every call. */
let checks = 0;
const { first, hasRoom } = Object.getOwnPropertyDescriptors(GrantQueue.prototype);
Object.defineProperties(GrantQueue.prototype, {
  first: {
    configurable: true,
    get(this: GrantQueue): unknown {
      checks += 1;
      return first.get?.call(this);
    },
  },
  hasRoom: {
    configurable: true,
    value(this: GrantQueue, entry: GrantEntry): unknown {
      checks += 1;
      return hasRoom.value?.call(this, entry);
    },
  },
});

afterAll(() => {
  Object.defineProperties(GrantQueue.prototype, { first, hasRoom });
});

function tableOf(requests: readonly NewRequest[]): GrantTable {
  const table = new GrantTable();
  for (const one of requests) table.acquire(one, 0);
  return table;
}

/** Ends the holder's lease, and returns the number of queue checks needed to grant all waiters. */
function stepsOf(table: GrantTable, waiting: readonly NewRequest[]): number {
  checks = 0;
  table.endLeases([HOLDER], 'leaseRevoked', 1);
  const steps = checks;
  const tokens = waiting.map(({ attempt }) => table.find(attempt)?.token ?? 0);
  // First come, first served.
  expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
  expect(tokens[0]).toBeGreaterThan(0);
  return steps;
}

it('revoking a lease that holds the maximum number of locks hands them to their waiters in linear time', () => {
  const held = Array.from({ length: ENTRIES_PER_LEASE_MAX }, (_, at) =>
    acquire(`a${at}`, HOLDER, { names: [`n${at}`] }),
  );
  const waiting = held.map(({ names }, at) => acquire(`b${at}`, WAITER, { names }));
  const steps = stepsOf(tableOf([...held, ...waiting]), waiting);
  expect(steps).toBeLessThan(8 * ENTRIES_PER_LEASE_MAX);
});

it('handing several locks to one waiter takes linear time in the number of locks it requested', () => {
  const namesOf = (at: number): string[] =>
    Array.from({ length: NAMES_PER_ENTRY_MAX }, (_, place) => `n${at}-${String(place).padStart(3, '0')}`);
  const count = 100;
  const held = Array.from({ length: count }, (_, at) => acquire(`a${at}`, HOLDER, { names: namesOf(at) }));
  const waiting = held.map(({ names }, at) => acquire(`b${at}`, WAITER, { names }));
  const steps = stepsOf(tableOf([...held, ...waiting]), waiting);
  expect(steps).toBeLessThan(4 * count * NAMES_PER_ENTRY_MAX);
});
