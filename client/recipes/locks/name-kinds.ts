/** Warns when a client uses one name for a `rwLock` and for a mutex or Web Lock, which do not exclude each other. */
import { BoundedMap } from '../../lib/bounded-map.js';
import { type Logger, warnOnce } from '../../lib/logger.js';

/** The names that were used before the most recent ones are forgotten. */
const NAMES_MAX = 1_000;

export class NameKinds {
  readonly #logger: Logger;
  readonly #kinds = new BoundedMap<string, string>(NAMES_MAX);

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  use(kind: 'mutex' | 'rwLock', name: string): void {
    const known = this.#kinds.get(name);
    if (known === undefined) this.#kinds.set(name, kind);
    if ((known ?? kind) === kind) return;
    const message =
      `rwLock(${JSON.stringify(name)}) does not exclude locks.request, mutex or multiLock of the same name, which this ` +
      'client also uses. Use one kind of lock for a resource, or hold both while you migrate';
    warnOnce(this.#logger, 'rwLock and mutex', message);
  }
}
