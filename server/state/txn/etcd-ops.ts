/** etcd's three operations: range, put and delete. A standalone put or delete follows the same rules. */
import type { DeleteRangeCommand, PutCommand, RangeQuery, SortOrder, SortTarget } from '../model/command.ts';
import { singleKeyRange } from '../model/key-range.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import { afterAllOf } from '../mvcc/revision.ts';
import type { Store } from '../mvcc/store.ts';
import { WriteSize } from '../mvcc/write-size.ts';
import { checkKey, checkLease, type OpKind, type OpView } from './op-kind.ts';

const SORT_ORDERS: ReadonlySet<SortOrder> = new Set(['none', 'ascend', 'descend']);
const SORT_TARGETS: ReadonlySet<SortTarget> = new Set(['key', 'version', 'create', 'mod', 'value']);

export const RANGE: OpKind<RangeQuery> = {
  level: 0,
  needsSpace: false,
  putsKey: false,
  range: (query) => query,
  rights: () => 'read',
  check: checkRange,
  execute(query, writer) {
    const at = query.revision > 0 ? afterAllOf(query.revision) : writer.point;
    return { kind: 'range', query, at, revision: writer.headerRevision };
  },
};

export const PUT: OpKind<PutCommand> = {
  level: 0,
  needsSpace: true,
  putsKey: true,
  range: ({ key }) => singleKeyRange(key),
  rights: ({ prevKv }) => (prevKv ? 'readWrite' : 'write'),
  check: checkPut,
  validate: (put, view) => checkKeyExists(view, put) ?? checkLease(view.store, put),
  measure: (put, size) => size.addPut(put) ?? size.attach(put.key, put.lease),
  execute(put, writer) {
    const prevKv = writer.put(put);
    return { kind: 'put', revision: writer.headerRevision, prevKv: put.prevKv ? prevKv : undefined };
  },
};

export const DELETE_RANGE: OpKind<DeleteRangeCommand> = {
  level: 0,
  needsSpace: false,
  putsKey: false,
  range: (command) => command,
  rights: (command) => (command.prevKv ? 'readWrite' : 'write'),
  check: checkDeleteRange,
  measure: (command, size) => size.addDelete(command),
  execute(command, writer) {
    const deleted = writer.deleteRange(command);
    const prevKvs = command.prevKv ? deleted : [];
    return { kind: 'deleteRange', revision: writer.headerRevision, deleted: deleted.length, prevKvs };
  },
};

export function checkRange(query: RangeQuery): Refusal | undefined {
  if (query.key === '') return checkKey(query.key, 'range');
  if (!SORT_ORDERS.has(query.sortOrder) || !SORT_TARGETS.has(query.sortTarget)) {
    return refuse('INVALID_SORT_OPTION', `${String(query.sortOrder)} by ${String(query.sortTarget)}`);
  }
  return checkRevision(query.revision);
}

export function checkRevision(revision: number): Refusal | undefined {
  return Number.isSafeInteger(revision) ? undefined : refuse('INVALID_REVISION', `${revision} is no safe integer`);
}

export function checkPut(put: PutCommand): Refusal | undefined {
  if (put.key === '') return checkKey(put.key, 'put');
  if (put.ignoreValue && put.value !== '') {
    return refuse('VALUE_PROVIDED', `ignoreValue with a value of ${put.value.length} bytes`);
  }
  if (put.ignoreLease && put.lease !== 0n) return refuse('LEASE_PROVIDED', `ignoreLease with lease ${put.lease}`);
  return undefined;
}

export function checkDeleteRange(command: DeleteRangeCommand): Refusal | undefined {
  return checkKey(command.key, 'deleteRange');
}

/** Validates a standalone put. Like etcd, it checks the lease before the key; a transaction does the reverse. */
export function validatePut(store: Store, put: PutCommand): Refusal | undefined {
  return checkLease(store, put) ?? checkKeyExists(store, put) ?? new WriteSize(store).attach(put.key, put.lease);
}

function checkKeyExists(
  view: Pick<OpView, 'live'>,
  { key, ignoreValue, ignoreLease }: PutCommand,
): Refusal | undefined {
  if (!(ignoreValue || ignoreLease) || view.live(key) !== undefined) return undefined;
  return refuse('KEY_NOT_FOUND', `ignore${ignoreValue ? 'Value' : 'Lease'} needs a key that exists`);
}
