/** One at a time, for one name or several together. */
import { Surroundings } from '../api/call-context.js';
import { checkMs } from '../core/numbers.js';
import { checkOptions, type NamesOf, unknownOptionsWarning } from '../core/option-names.js';
import { QuorateError } from '../core/quorate-error.js';
import { warnOnce } from '../lib/logger.js';
import { acquireGrant, type AcquireOptions, type GrantPorts, tryGrant, type Wanted } from '../grant/acquire.js';
import type { Grant } from '../grant/grant.js';
import type { GrantKind } from '../grant/grant-trace.js';
import { KeptLock } from './kept-lock.js';
import { OwnGrants } from './own-grants.js';
import { OwnQueue } from './own-queue.js';

/** What the runs around the present code hold, as names in hex: taking it once more would wait for itself. */
const held = new Surroundings<readonly string[]>();

/** The calls of `run` around the present code, as `GrantPorts.bodies` has them. */
export function runsAround(): readonly object[] {
  return held.present;
}

export interface MutexOptions {
  /**
   * For how many milliseconds the lock stays with this object after its release, so that taking it again through the object
   * asks nobody. It goes back at once when somebody else waits for it; a `tryAcquire` elsewhere finds it taken meanwhile.
   * Default: 0, it goes back with its release.
   */
  readonly keepFor?: number;
  /**
   * Calls through this object wait for each other, in the order in which they were made, instead of being refused with
   * GRANT_OWNED. Default: false.
   */
  readonly queue?: boolean;
}

const MUTEX_OPTIONS: NamesOf<MutexOptions> = { keepFor: true, queue: true };

export class Mutex {
  readonly #ports: GrantPorts;
  readonly #wanted: Wanted;
  readonly #own = new OwnGrants(
    'this Mutex object already holds the lock or waits for it: release it first, use another object of the same name, or ' +
      'create the object with { queue: true }',
  );
  /** Undefined: a second call is refused. */
  readonly #queue: OwnQueue | undefined;
  readonly #kept: KeptLock | undefined;

  /** @internal */
  constructor(ports: GrantPorts, names: readonly Buffer[], options: MutexOptions = {}, target: GrantKind = 'mutex') {
    const { keepFor = 0, queue = false } = options;
    checkOptions('client.mutex', options, MUTEX_OPTIONS);
    const unread = unknownOptionsWarning('client.mutex', options, MUTEX_OPTIONS);
    if (unread !== undefined) warnOnce(ports.logger, unread);
    if (keepFor !== 0) checkMs('keepFor', keepFor);
    this.#ports = ports;
    this.#queue = queue ? new OwnQueue(ports.clock) : undefined;
    const sorted = names.toSorted((a, b) => a.compare(b)).filter((name, place, all) => !all[place - 1]?.equals(name));
    const value = Buffer.alloc(0);
    const wanted = { target, names: sorted, mode: 'exclusive', weight: 1, capacity: 0, value } as const;
    const kept = keepFor > 0 ? new KeptLock(ports, keepFor) : undefined;
    this.#kept = kept;
    this.#wanted = kept === undefined ? wanted : { ...wanted, keep: (grant, options) => kept.keep(grant, options) };
  }

  /**
   * Waits for it, also while the cluster cannot be reached. Rejects with GRANT_OWNED at once when this object holds it or waits
   * for it already (see `queue`), or from inside its own `run`; with LEASE_LOST or GRANT_LOST when `lease` ends while it waits; with
   * DEADLINE_EXCEEDED, CANCELED.
   */
  async acquire(options: AcquireOptions = {}): Promise<Grant> {
    return this.#ask(acquireGrant, options);
  }

  /** Null: somebody else has it, or waits for it. Nobody is kept waiting by the question. */
  async tryAcquire(options: AcquireOptions = {}): Promise<Grant | null> {
    return this.#queue?.isBusy === true ? null : this.#ask(tryGrant, options);
  }

  /**
   * Runs `body` while it holds, and releases when `body` has settled, never before. What `body` throws is thrown, whatever
   * becomes of the release. A body that returns although the grant was lost meanwhile ends in GRANT_LOST.
   */
  async run<Result>(body: (grant: Grant) => Promise<Result> | Result, options: AcquireOptions = {}): Promise<Result> {
    const grant = await this.acquire(options);
    const { bodies, timeoutMs } = this.#ports;
    // As soon as it ends: `close` looks again and again whether any is left.
    const keys = this.#keys;
    const work = held.run(keys, () => body(grant)).finally(() => bodies.delete(keys));
    bodies.set(keys, work);
    let result: Result;
    try {
      result = await work;
    } catch (error) {
      await grant.leave(timeoutMs).catch(() => undefined);
      throw error;
    }
    if (grant.state === 'lost') throw new QuorateError('GRANT_LOST', { detail: 'while the body ran' });
    await grant.leave(timeoutMs);
    return result;
  }

  #ask<Result extends Grant | null>(
    ask: (ports: GrantPorts, wanted: Wanted, options: AcquireOptions) => Promise<Result>,
    options: AcquireOptions,
  ): Promise<Result | Grant> {
    this.#assertOutside();
    // The caller may change them before they are looked at again.
    const copy = { ...options };
    const take = async (own: AcquireOptions): Promise<Result | Grant> =>
      (await this.#kept?.take(own)) ?? ask(this.#ports, this.#wanted, own);
    return this.#queue?.take(take, copy) ?? this.#own.take('exclusive', () => take(copy));
  }

  #assertOutside(): void {
    const own = this.#keys;
    if (held.present.some((keys) => keys.some((key) => own.includes(key)))) {
      throw new QuorateError('GRANT_OWNED', {
        detail: 'the code inside run() already holds this lock: use the grant that run() passes to it',
      });
    }
  }

  get #keys(): readonly string[] {
    return this.#wanted.names.map((name) => name.toString('hex'));
  }
}
