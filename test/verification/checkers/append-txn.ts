/**
 * Builds the transaction of the list-append workload, which succeeds only if every list is unchanged since its read.
 */
import { encodeList } from './append-op.ts';
import type { Txn } from './operation.ts';

export interface SeenList {
  readonly key: string;
  readonly modRevision: number;
  readonly list: readonly string[];
}

export function appendTxn(seen: readonly SeenList[], added: readonly (SeenList & { readonly element: string })[]): Txn {
  return {
    kind: 'txn',
    compares: seen.map(({ key, modRevision }) => ({ key, target: 'mod', is: 'equal', operand: modRevision })),
    success: added.map(({ key, list, element }) => ({ kind: 'put', key, value: encodeList([...list, element]) })),
    failure: [],
  };
}
