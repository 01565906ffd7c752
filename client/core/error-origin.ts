/**
 * Records where an error of a loss or an outage arose. Origins are numbered in order, so a recipe can distinguish a lock
 * that its callback acquired from an older one, whose loss another run of the callback would not repair.
 */

export interface Origin {
  /** A `stealLoss` is the loss of a lock that was acquired with `steal`. A `connectedTimeout` shows no outage. */
  readonly kind: 'loss' | 'stealLoss' | 'unavailable' | 'connectedTimeout' | 'lateRenewal';
  /** A loss has the number of its lock or lease. Any other error gets a number when it is created. */
  readonly serial: number;
  /** Set if the error reports that the lease with this ID was in its outage grace. */
  readonly lease?: string;
  /** Set if the error is the timeout of a call of the application. */
  readonly timeout?: CallTimeout;
}

export interface CallTimeout {
  /** The monotonic time at which the call rejected. */
  readonly failedAt: number;
  readonly timeoutMs: number;
}

const origins = new WeakMap<object, Origin>();
let lastSerial = 0;

export function nextSerial(): number {
  lastSerial += 1;
  return lastSerial;
}

export function originOf(error: unknown): Origin | undefined {
  return origins.get(error as object);
}

/** Records `origin`, if there is one and `error` is an object. Returns `error`. */
export function withOrigin<Thrown>(error: Thrown, origin: Origin | undefined): Thrown {
  if (origin !== undefined && typeof error === 'object' && error !== null) origins.set(error, origin);
  return error;
}

/** Returns the origin of the first of `owners` that is no longer held. */
export function originOfLoss(owners: readonly { assertHeld(): void }[]): Origin | undefined {
  try {
    for (const owner of owners) owner.assertHeld();
    return undefined;
  } catch (error) {
    return originOf(error);
  }
}
