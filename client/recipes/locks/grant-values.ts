/** The keys that an acquire reads (the `read` option), and their entries. */
import { GRANT_READ_KEYS_MAX } from '../../../common/grant-values.ts';
import { ownCopy } from '../../../common/own-copy.ts';
import { checkKey, type Requests } from '../../api/requests.ts';
import type { Caller, CallOptions } from '../../calls/caller.ts';
import { invalid } from '../../core/numbers.ts';
import { invalidArgument, isQuorateError } from '../../core/quorate-error.ts';
import { type Bytes, bufferFrom } from '../../wire/bytes.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { isUnavailableOrBusy, type RetryDeps, withRetries } from '../runtime/retry.ts';

export interface ReadDeps extends RetryDeps {
  readonly caller: Caller;
  readonly requests: Requests;
}

export interface GrantValues {
  /** The requested keys, without the namespace. */
  readonly keys: readonly Buffer[];
  /** The entries of the keys that exist. */
  readonly entries: readonly KeyValue[];
}

export const NO_VALUES: GrantValues = { keys: [], entries: [] };

/** Validates the `read` option, and copies its keys. Throws INVALID_ARGUMENT or EMPTY_KEY. */
export function keysToRead(read: readonly Bytes[] | undefined): readonly Buffer[] {
  if (read === undefined) return NO_VALUES.keys;
  if (!Array.isArray(read)) throw invalid('read must be an array of keys', read);
  if (read.length > GRANT_READ_KEYS_MAX)
    throw invalidArgument(`read has ${read.length} keys, at most ${GRANT_READ_KEYS_MAX}`);
  return Array.from(read, (key: Bytes) => {
    checkKey(key);
    return ownCopy(bufferFrom(key));
  });
}

/** Reads the keys at one revision, linearizably, for a lock that did not arrive with its values. */
export async function readValues(deps: ReadDeps, keys: readonly Buffer[], options: CallOptions): Promise<GrantValues> {
  const results = await withRetries(deps, { ...options, retryIf: isUnavailableOrBusy }, (attempt) =>
    readAtOneRevision(deps, keys, attempt),
  );
  return { keys, entries: results.filter((entry) => entry !== null) as KeyValue[] };
}

async function readAtOneRevision(
  { caller, requests }: ReadDeps,
  keys: readonly Buffer[],
  options: CallOptions,
): Promise<readonly unknown[]> {
  const gets = keys.map((key) => ({ kind: 'getOne', key }) as const);
  try {
    return (await caller.call(requests.txn([], gets, []), options)).results;
  } catch (error) {
    // The member runs with a lower `--max-txn-ops`.
    if (!isQuorateError(error, 'TOO_MANY_OPS')) throw error;
    const { revision } = await caller.call(requests.txn([], gets.slice(0, 1), []), options);
    return Promise.all(keys.map((key) => caller.call(requests.get(key, { revision }), options)));
  }
}

/** See `Grant.entry`. */
export function entryOf({ keys, entries }: GrantValues, key: Bytes): KeyValue | null {
  checkKey(key);
  const wanted = bufferFrom(key);
  if (!keys.some((read) => wanted.equals(read)))
    throw invalidArgument(`the key ${JSON.stringify(wanted.toString())} is not in the "read" option of this lock`);
  return entries.find(({ keyBytes }) => wanted.equals(keyBytes)) ?? null;
}
