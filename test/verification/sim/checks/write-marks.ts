/**
 * A mark identifies one write of a run, both in a client's call and in the log. A put is marked by its unique value,
 * and a delete by a unique range end.
 */
import type { Call } from '../../checkers/operation.ts';
import type { Command } from '../../../../server/state/model/command.ts';

/** Returns a unique range end for deleting `key`. The range contains no other key of the workload. */
export function markedEnd(key: string, token: string): string {
  return `${key}\0${token}`;
}

/** Returns the mark of a write, or undefined if it has none. */
export function markOf(write: Call | Command): string | undefined {
  switch (write.kind) {
    case 'put':
      return write.value;
    case 'deleteRange':
      return write.rangeEnd?.includes('\0') === true && write.rangeEnd !== '\0' ? write.rangeEnd : undefined;
    case 'txn':
      return valuesOf(write)[0];
    default:
      return undefined;
  }
}

interface Ops {
  readonly success: readonly { readonly kind: string; readonly value?: string }[];
  readonly failure: readonly { readonly kind: string; readonly value?: string }[];
}

function valuesOf({ success, failure }: Ops): readonly string[] {
  return [...success, ...failure].flatMap((op) => (op.kind === 'put' && op.value !== undefined ? [op.value] : []));
}
