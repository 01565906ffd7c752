/** Estimates by how much a command can grow the heap, before it is appended to the log. */
import { storedGroupId } from '../../common/recipes/queue-groups.ts';
import { DELETING_KEY_BYTES, type HeapUse } from '../lib/memory-budget.ts';
import {
  grantBytes,
  KEY_BYTES,
  LEASE_BYTES,
  LEASE_KEY_SET_BYTES,
  LEASED_KEY_BYTES,
  LIVE_KEY_BYTES,
  SESSION_BYTES,
  stringBytes,
} from './heap-bytes.ts';
import type { AuthChange, Command, PlainOp, TxnOp } from './model/command.ts';
import type { StateMachine } from './state-machine.ts';

export interface Growth {
  readonly use: HeapUse;
  readonly bytes: number;
}

/** No command grows the heap by more than this many bytes per byte of its encoding. Empty jobs come closest. */
export const GROWTH_PER_BYTE_MAX = 200;

/** The longest text that an operation adds to the key that it was given, and the value that it computes. */
const COMPUTED_BYTES = 48;
/** A user, role or permission, without its key range. */
const AUTH_CHANGE_BYTES = 2_048;

const REFUSAL_ORDER: readonly HeapUse[] = ['data', 'coordination', 'access', 'session'];

type StateView = Pick<StateMachine, 'grants' | 'live'>;

/** Returns undefined for a command that frees memory or keeps the cluster running, which must never be refused. */
export function growthOf(command: Command, state: StateView): Growth | undefined {
  switch (command.kind) {
    case 'put':
    case 'txn': {
      const growth = growthOfOp(command, state);
      return growth && command.reserve !== undefined ? { ...growth, use: 'coordination' } : growth;
    }
    case 'leaseGrant':
      return { use: 'coordination', bytes: LEASE_BYTES + LEASE_KEY_SET_BYTES };
    case 'grantAcquire':
      // A retried request finds its holder or waiter, and adds none.
      return state.grants.find(command.attempt) ? undefined : { use: 'coordination', bytes: grantBytes(command) };
    case 'grantProclaim':
      return { use: 'coordination', bytes: command.value.length };
    case 'sessionOpen':
      return { use: 'session', bytes: SESSION_BYTES };
    case 'changeAuth':
      return growthOfAuth(command.change);
    default:
      return undefined;
  }
}

/** Returns the growth of several commands or operations. Their use is the one that a full heap refuses first. */
export function sumGrowth(parts: readonly (Growth | undefined)[]): Growth | undefined {
  const grown = parts.filter((part) => part !== undefined);
  const use = REFUSAL_ORDER.find((first) => grown.some((part) => part.use === first));
  return use && { use, bytes: grown.reduce((sum, { bytes }) => sum + bytes, 0) };
}

export function growthOfOp(op: TxnOp, state: StateView): Growth | undefined {
  switch (op.kind) {
    case 'txn':
      return sumGrowth([...op.success, ...op.failure].map((inner) => growthOfOp(inner, state)));
    case 'range':
    case 'deleteRange':
    case 'release':
      return undefined;
    case 'fence':
      return state.live(op.key) !== undefined ? undefined : { use: 'coordination', bytes: keyBytes(op) };
    case 'claim':
      // A claim with a token ends an attempt. Without one, it opens a slot.
      return op.token > 0 ? undefined : { use: 'coordination', bytes: keyBytes(op) + 2 * op.consumer.length };
    case 'dispatch':
      return op.limit === undefined || op.limit === 0 ? undefined : { use: 'coordination', bytes: keyBytes(op) };
    case 'enqueue': {
      // A new job may also create the keys for the depth of its queue and for its ID, and any job one for its group.
      const group = storedGroupId(op.value);
      const keys = 1 + Number(op.maxDepth > 0) + Number(op.id !== '') + Number(group !== undefined);
      const groupBytes = group === undefined ? 0 : 2 * group.length + op.place.length;
      return {
        use: 'data',
        bytes: keys * keyBytes(op) + op.place.length + op.id.length + groupBytes + stringBytes(op.value.length),
      };
    }
    default:
      return { use: 'data', bytes: keyBytes(op) + (op.kind === 'add' ? 0 : stringBytes(op.value.length)) };
  }
}

/** A new key also needs a reserve for its deletion. */
function keyBytes({ key }: PlainOp): number {
  return KEY_BYTES + LIVE_KEY_BYTES + LEASED_KEY_BYTES + DELETING_KEY_BYTES + COMPUTED_BYTES + stringBytes(key.length);
}

function growthOfAuth(change: AuthChange): Growth | undefined {
  if (change.kind === 'grantPermission') {
    const { key, rangeEnd } = change.permission;
    return { use: 'access', bytes: AUTH_CHANGE_BYTES + stringBytes(key.length) + stringBytes(rangeEnd.length) };
  }
  const adds = change.kind === 'addUser' || change.kind === 'addRole' || change.kind === 'grantRole';
  return adds ? { use: 'access', bytes: AUTH_CHANGE_BYTES } : undefined;
}
