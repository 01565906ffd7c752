/** Gives the fencing helpers, which receive only a grant, access to the client that holds it. */
import { type Clock, systemClock } from '../lib/clock.ts';
import { type Logger, createWarningLogger } from '../lib/logger.ts';
import { propertyOf } from './quorate-error.ts';

/** The maximum length of a fence name, short enough for every supported database to index it in full. */
export const FENCE_NAME_BYTES_MAX = 255;

export interface Holder {
  readonly deps: { readonly clock: Clock; readonly logger: Logger };
  /** One of these aborts when the grant is lost. They may abort for other reasons, so `assertHeld` decides. */
  readonly signals: readonly AbortSignal[];
}

/** A global symbol, because a fence can come from another copy of this package. */
const HOLDER = Symbol.for('@quorate/client/holder');

/** Defines `holderOf` for a class. `read` returns false for a stub, which has the prototype but no private fields. */
export function defineHolder(prototype: object, read: (grant: object) => Holder | false): void {
  Object.defineProperty(prototype, HOLDER, { value: read });
}

const processLogger = createWarningLogger();

/** Returns the holder of `grant`. An application's own grant object gets real time and process warnings. */
export function holderOf(grant: object): Holder {
  const read: unknown = Reflect.get(grant, HOLDER);
  const holder: unknown = typeof read === 'function' && read(grant);
  if (Array.isArray(propertyOf(holder, 'signals'))) return holder as Holder;
  const signals = ['lostSignal', 'signal'].flatMap((name) => signalOf(grant, name));
  return { deps: { clock: systemClock, logger: processLogger }, signals };
}

function signalOf(grant: object, name: string): readonly AbortSignal[] {
  try {
    const signal = propertyOf(grant, name);
    return signal instanceof AbortSignal ? [signal] : [];
  } catch {
    // The getters of a stub throw.
    return [];
  }
}
