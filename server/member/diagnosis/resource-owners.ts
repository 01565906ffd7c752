/** Reports the largest owner of each limited resource, and the leases of one owner. */
import type { ByteString } from '../../lib/bytes.ts';
import type { HeapAccount } from '../../lib/heap-account.ts';
import { HEAP_FULL } from '../../lib/memory-budget.ts';
import { isHeapReserved, limitFor, type Owner, type OwnerTally } from '../../lib/owners.ts';
import { ownerOfLease } from '../../state/lease/lease-table.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { labelOf, STATE_LIMITS } from '../owner-limits.ts';
import { withoutAliases } from './lock-aliases.ts';

/** See `ResourceUse` in diagnosis.proto. */
export interface ResourceUse {
  readonly resource: string;
  readonly count: number;
  readonly limit: number;
  readonly heapBytes: number;
  readonly memoryRatio: number;
  readonly owner: string;
  readonly ownerCount: number;
  readonly isRefused: boolean;
}

/** See `OwnedLeasesResponse` in diagnosis.proto. */
export interface OwnedLeases {
  readonly ids: bigint[];
  readonly leases: number;
  readonly keys: number;
  readonly locks: number;
  readonly someKeys: readonly ByteString[];
  readonly someLocks: readonly ByteString[];
}

const LISTED_LEASES_MAX = 4_096;
const EXAMPLES_MAX = 5;
const EXAMPLE_BYTES_MAX = 256;

export function resourceUses(machine: StateMachine, heap: HeapAccount): readonly ResourceUse[] {
  const useOf = (
    resource: string,
    count: number,
    limit: number,
    tally: OwnerTally,
    label: (owner: Owner) => string,
  ): ResourceUse[] => {
    const owner = tally.largest();
    if (owner === undefined) return [];
    const own = tally.of(owner);
    const heapBytes = tally.total.bytes;
    const memoryRatio = heapBytes / HEAP_FULL / heap.limitBytes;
    const isRefused = count >= limitFor(own.count, limit) || isHeapReserved(own, heap);
    const largest = { owner: label(owner), ownerCount: own.count, isRefused };
    return [{ resource, count, limit: limit === Infinity ? 0 : limit, heapBytes, memoryRatio, ...largest }];
  };
  const { leases, entries, names, expiring, sessions } = STATE_LIMITS;
  const locks = names.count(machine) >= names.limit / 2 ? names : entries;
  return [
    ...[leases, locks, expiring, sessions].flatMap((one) =>
      useOf(one.resource, one.count(machine), one.limit, one.tally(machine), (owner) => labelOf(machine, owner)),
    ),
    ...Object.entries(heap.owners).flatMap(([name, tally]) =>
      useOf(name, tally.total.count, tally.limit, tally, String),
    ),
  ];
}

export function ownedLeases(machine: StateMachine, label: string, idsOnly: boolean): OwnedLeases {
  const { leases, grants } = machine;
  const owner = [...leases.owners.owners()].find((one) => labelOf(machine, one) === label) ?? 0;
  const ids: bigint[] = [];
  const someKeys: ByteString[] = [];
  const someLocks: ByteString[] = [];
  let keys = 0;
  let locks = 0;
  for (const lease of leases.all()) {
    if (ownerOfLease(lease) !== owner) continue;
    if (ids.length < LISTED_LEASES_MAX) ids.push(lease.id);
    else if (idsOnly) break;
    if (idsOnly) continue;
    keys += leases.keyCount(lease.id);
    if (someKeys.length < Math.min(keys, EXAMPLES_MAX)) addExamples(someKeys, leases.keysOf(lease.id));
    if (grants.onLease(lease.id) === 0) continue;
    const names = grants.namesOnLease(lease.id);
    locks += names.length;
    if (someLocks.length < EXAMPLES_MAX) addExamples(someLocks, withoutAliases(machine, lease.id, names));
  }
  return { ids, leases: leases.owners.of(owner).count, keys, locks, someKeys, someLocks };
}

function addExamples(examples: ByteString[], names: readonly ByteString[]): void {
  for (const name of names.slice(0, EXAMPLES_MAX - examples.length)) examples.push(name.slice(0, EXAMPLE_BYTES_MAX));
}
