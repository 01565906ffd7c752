/** The types of the exactly-once suite: the writes that clients made, their results, and the log. */
import type { Outcome } from '../../../../../client/index.ts';

/** The keys, or key prefixes, under which writes store a value that starts with their unique ID. */
export const marks = { hot: 'hot/', large: 'large', moved: 'moved/', refused: 'refused/' } as const;
export const accountPrefix = 'accounts/';

export type Ending =
  | {
      readonly outcome: 'ok';
      readonly revision: number;
      /** The key that was written, according to the response. */
      readonly key: string;
      /** The write ID in the key's previous value. Null if the key did not exist, and undefined if not requested. */
      readonly prev?: string | null;
    }
  | { readonly outcome: Outcome; readonly code: string };

export interface WriteCall {
  /** The write's unique ID. */
  readonly id: string;
  readonly client: number;
  /** The keys under which the write may store its ID. An applied write uses exactly one. */
  readonly keys: readonly string[];
  readonly ending: Ending;
}

/** One applied put, as a watcher saw it. */
export interface LoggedPut {
  readonly revision: number;
  readonly key: string;
  readonly value: string;
  readonly version: number;
}

/** Returns the write ID at the start of a value. */
export function idIn(value: string): string {
  const end = value.indexOf(' ');
  return end === -1 ? value : value.slice(0, end);
}
