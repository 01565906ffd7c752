import { checkInteger, UINT32_MAX } from '../../core/numbers.ts';
import { describeWaits } from '../../calls/timeout-errors.ts';
import type { NamesOf } from '../../core/option-names.ts';
import {
  ACQUIRE_OPTIONS,
  acquireGrant,
  type AcquireOptions,
  type GrantDeps,
  tryGrant,
  type GrantSpec,
} from './acquire.ts';
import { trackNested } from '../supervision/nested-locks.ts';
import type { Grant } from './grant.ts';
import {
  type LockCallback,
  optionsRefusal,
  RUN_OPTIONS,
  type RunOptions,
  runUnder,
  type TryRunResult,
  tryRunUnder,
} from './run-under.ts';

/** Options for acquiring permits of a {@link Semaphore}. */
export interface PermitOptions extends AcquireOptions {
  /** The number of permits to acquire atomically. Default: 1. */
  readonly weight?: number;
}

const PERMIT_OPTIONS: NamesOf<PermitOptions> = { weight: true, ...ACQUIRE_OPTIONS };
const PERMIT_RUN_OPTIONS: NamesOf<PermitOptions & RunOptions> = { weight: true, ...RUN_OPTIONS };

/** A distributed counting semaphore. One object can hold several grants at a time. */
export class Semaphore {
  static {
    describeWaits(this, 'semaphore', { acquire: 0, tryAcquire: 0, run: 1, tryRun: 1 }, (self) => self.#deps);
  }

  readonly #deps: GrantDeps;
  readonly #name: Buffer;
  readonly #permits: number;

  /** @internal */
  constructor(deps: GrantDeps, name: Buffer, permits: number) {
    checkInteger('permits', permits, 1, UINT32_MAX);
    this.#deps = deps;
    this.#name = name;
    this.#permits = permits;
  }

  /**
   * Waits for `weight` permits. Rejects with INVALID_GRANT while other clients use the name with a different `permits`.
   * Rejects with LEASE_LOST or GRANT_LOST if the given `lease` ends, or with DEADLINE_EXCEEDED or CANCELED.
   */
  acquire(options: PermitOptions = {}): Promise<Grant> {
    return optionsRefusal('semaphore.acquire', options, PERMIT_OPTIONS) ?? this.#acquireWith(acquireGrant, options);
  }

  /** Acquires permits without waiting. Resolves with null if too few are free or the semaphore has waiters. */
  tryAcquire(options: PermitOptions = {}): Promise<Grant | null> {
    return optionsRefusal('semaphore.tryAcquire', options, PERMIT_OPTIONS) ?? this.#acquireWith(tryGrant, options);
  }

  /** Acquires permits, runs `body`, and releases them when `body` has settled. Rejects as {@link Mutex.run} does. */
  run<Result>(body: LockCallback<Result>, options: PermitOptions & RunOptions = {}): Promise<Result> {
    return (
      optionsRefusal('semaphore.run', options, PERMIT_RUN_OPTIONS) ??
      this.#deps.admission.refusal(options) ??
      runUnder(this.#deps, { keys: [], body, options }, (own) => this.acquire(own))
    );
  }

  /** Like {@link Semaphore.run}, but skips `body` instead of waiting if too few permits are free or others wait. */
  tryRun<Result>(body: LockCallback<Result>, options: PermitOptions & RunOptions = {}): Promise<TryRunResult<Result>> {
    return (
      optionsRefusal('semaphore.tryRun', options, PERMIT_RUN_OPTIONS) ??
      this.#deps.admission.refusal(options) ??
      tryRunUnder(this.#deps, { keys: [], body, options }, (own) => this.tryAcquire(own))
    );
  }

  async #acquireWith<Result extends Grant | null>(
    acquire: (deps: GrantDeps, spec: GrantSpec, options: AcquireOptions) => Promise<Result>,
    { weight = 1, ...options }: PermitOptions,
  ): Promise<Result> {
    const spec = { target: 'semaphore', names: [this.#name], mode: 'shared', weight, capacity: this.#permits } as const;
    return trackNested(this.#deps.clock, acquire(this.#deps, spec, options));
  }
}
