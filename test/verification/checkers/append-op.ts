/**
 * The list-append workload, built on etcd transactions. A key's value is its whole list, and an append writes the
 * longer list on the condition that the key is unchanged since it was read.
 */

/** One attempt at a transaction. A retry is a separate record with new elements. */
export interface AppendRecord {
  readonly client: number;
  /** The operations in execution order. */
  readonly ops: readonly AppendOp[];
  /**
   * `failed`: the transaction definitely did not commit, for example because a comparison failed. `unknown`: it may
   * have committed, and if so its comparisons guarantee that its reads were current.
   */
  readonly outcome: 'ok' | 'failed' | 'unknown';
  /** The invocation time of the conditional transaction, excluding the earlier reads that fetched the lists. */
  readonly startMs: number;
  readonly endMs: number;
}

export type AppendOp =
  /** Each `element` is unique across all keys and attempts. */
  | { readonly kind: 'append'; readonly key: string; readonly element: string }
  | { readonly kind: 'read'; readonly key: string; readonly list: readonly string[] };

const separator = ' ';

/** Encodes a list as a value. Elements must not contain spaces. A missing key represents the empty list. */
export function encodeList(list: readonly string[]): string {
  return list.join(separator);
}

export function decodeList(value: string): readonly string[] {
  return value === '' ? [] : value.split(separator);
}
