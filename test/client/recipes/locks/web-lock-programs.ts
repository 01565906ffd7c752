/**
 * Random programs for a Web Locks `LockManager`. Node.js runs this file uncompiled, so it imports only types.
 *
 * Node.js departs from the specification as follows. web-locks.slow.test.ts covers the omitted cases.
 * - An aborted request stays queued until it could be granted. So no program aborts an exclusive waiter behind a shared
 *   request, and the waiters of a name are not compared from an abort until the name is free.
 * - A callback with a `signal` starts late. So the reference run waits after each request of a burst, and sorts the
 *   shared locks that are granted together.
 * - A callback that throws synchronously keeps its lock. So the callbacks of the reference run return promises.
 * - An aborted signal takes precedence over a NotSupportedError. So no request has both faults.
 */
import type { LockInfo, LockRequestOptions, WebLock, WebLocks } from '../../../../client/index.ts';

interface RequestStep {
  readonly kind: 'request';
  readonly id: number;
  readonly name: string;
  readonly options: {
    readonly mode?: string;
    readonly ifAvailable?: boolean;
    readonly steal?: boolean;
    readonly ttl?: number;
  };
  readonly signal: 'none' | 'live' | 'aborted' | 'invalid';
  /** `resolves` and `rejects` hold the lock until a `finish` step. */
  readonly callback: 'returns' | 'throws' | 'resolves' | 'rejects' | 'invalid';
}

/** The steps up to a `settle` run in one tick. `pick` selects among the running callbacks or the open signals. */
export type Step =
  RequestStep | { readonly kind: 'finish' | 'abort'; readonly pick: number } | { readonly kind: 'settle' };

/** The observable state at a `settle` step. */
export interface Observation {
  /** The callbacks that got a lock since the previous observation, by name and in order. */
  readonly grants: Record<string, { readonly id: number; readonly mode: string }[]>;
  /** The requests that have settled since the previous observation. */
  readonly results: Record<number, string>;
  readonly held: readonly string[];
  readonly pending: readonly string[];
}

const ROUNDS = 25;

export function generateProgram(below: (bound: number) => number): Step[] {
  const oneOf = <const Value>(...values: Value[]): Value => values[below(values.length)] as Value;
  const steps: Step[] = [];
  const request = (isAlone: boolean): RequestStep => {
    const isOdd = below(8) === 0;
    const mode = oneOf({}, { mode: 'exclusive' }, { mode: 'shared' }, { mode: 'shared' });
    const options = isOdd
      ? {
          mode: oneOf('exclusive', 'shared', 'shared', 'read'),
          ifAvailable: oneOf(true, false),
          steal: oneOf(true, false),
        }
      : oneOf<RequestStep['options']>(mode, mode, mode, mode, { ...mode, ifAvailable: true }, { steal: true });
    const signal =
      options.ifAvailable || options.steal ? 'none' : oneOf('none', 'none', 'live', 'live', 'live', 'aborted');
    // The specification leaves open whether a callback that ends at once does so before the next request of a burst.
    const callback = isAlone ? oneOf('returns', 'throws', 'resolves') : oneOf('resolves', 'resolves', 'rejects');
    return {
      kind: 'request',
      id: steps.length,
      name: isOdd ? oneOf('a', '', '-a') : oneOf('a', 'a', 'a/ü🔒'),
      options: { ...options, ...oneOf({}, { ttl: 20_000 + below(50) * 1_000 }) },
      signal: isOdd ? oneOf('none', 'live', 'invalid') : signal,
      callback: below(40) === 0 ? 'invalid' : callback,
    };
  };
  for (let round = 0; round < ROUNDS; round += 1) {
    const kind = oneOf('request', 'request', 'finish', 'finish', 'finish', 'abort');
    const count = oneOf(1, 1, 3, 5);
    if (kind === 'request') for (let made = 0; made < count; made += 1) steps.push(request(count === 1));
    else steps.push({ kind, pick: below(1_000) });
    steps.push({ kind: 'settle' });
  }
  return steps;
}

/** Runs `steps`, and then finishes all callbacks. `settle` resolves when the lock manager is idle. */
export async function runProgram(
  locks: WebLocks,
  steps: readonly Step[],
  settle: () => Promise<unknown>,
  isReference = false,
): Promise<Observation[]> {
  const run = new ProgramRun(locks, isReference);
  const observations: Observation[] = [];
  const observe = async (): Promise<void> => {
    await settle();
    observations.push(await run.observe());
  };
  for (const step of steps) {
    if (step.kind === 'request') run.request(step);
    else if (step.kind === 'settle') await observe();
    else callOne(step.kind === 'finish' ? run.finishers : run.aborters, step.pick);
    if (isReference) await settle();
  }
  while (callOne(run.finishers, 0)) await observe();
  return observations;
}

function callOne(actions: Map<number, () => void>, pick: number): boolean {
  const id = [...actions.keys()].toSorted((a, b) => a - b)[pick % actions.size] ?? -1;
  actions.get(id)?.();
  return actions.delete(id);
}

class ProgramRun {
  readonly finishers = new Map<number, () => void>();
  readonly aborters = new Map<number, () => void>();
  readonly #locks: WebLocks;
  readonly #isReference: boolean;
  readonly #unsettled = new Set<RequestStep>();
  readonly #namesWithAborts = new Set<string>();
  #seen: Pick<Observation, 'grants' | 'results'> = { grants: {}, results: {} };

  constructor(locks: WebLocks, isReference: boolean) {
    this.#isReference = isReference;
    this.#locks = locks;
  }

  request(step: RequestStep): void {
    const { id, name } = step;
    const controller = new AbortController();
    const abort = (): void => controller.abort(id % 2 === 0 ? undefined : new Error(`reason ${id}`));
    if (step.signal === 'aborted') abort();
    if (step.signal === 'live') this.aborters.set(id, () => this.#abort(step, abort));
    this.#unsettled.add(step);
    const signal = { none: undefined, live: controller.signal, aborted: controller.signal, invalid: 7 }[step.signal];
    const callback = step.callback === 'invalid' ? (7 as never) : (lock: WebLock | null) => this.#call(step, lock);
    void this.#locks
      .request(name, { ...step.options, signal } as LockRequestOptions, callback)
      .catch((error: Error) => {
        if (error === controller.signal.reason) return 'signal.reason';
        return error instanceof DOMException || error instanceof TypeError ? error.name : error.message;
      })
      .then((result) => {
        this.#seen.results[id] = result;
        this.aborters.delete(id);
        this.#unsettled.delete(step);
      });
  }

  async observe(): Promise<Observation> {
    const { held, pending } = await this.#locks.query();
    const seen = this.#seen;
    this.#seen = { grants: {}, results: {} };
    const skipped = this.#namesWithAborts;
    for (const name of skipped) if (!held.some((lock) => lock.name === name)) skipped.delete(name);
    return { ...seen, held: byName(held), pending: byName(pending.filter(({ name }) => !skipped.has(name))) };
  }

  #abort({ id, name, options }: RequestStep, abort: () => void): void {
    if (!this.finishers.has(id)) {
      const earlier = [...this.#unsettled].filter((other) => other.name === name && other.id < id);
      if (options.mode !== 'shared' && earlier.some((other) => other.options.mode === 'shared')) return;
      this.#namesWithAborts.add(name);
    }
    abort();
  }

  #recordGrant(id: number, { name, mode }: WebLock): void {
    const grants = (this.#seen.grants[name] ??= []);
    const isSorted = this.#isReference && mode === 'shared';
    const previous = grants.findLastIndex((other) => !isSorted || other.mode !== 'shared' || other.id < id);
    grants.splice(previous + 1, 0, { id, mode });
  }

  #call({ id, callback }: RequestStep, lock: WebLock | null): string | Promise<string> {
    if (lock !== null) this.#recordGrant(id, lock);
    const end = (): string => {
      if (callback === 'throws' || callback === 'rejects') throw new Error('thrown');
      return lock === null ? 'unavailable' : 'done';
    };
    if (callback === 'returns' || callback === 'throws') return this.#isReference ? Promise.resolve().then(end) : end();
    return new Promise<void>((resolve) => this.finishers.set(id, resolve)).then(end);
  }
}

/** The specification orders only the entries of one name. */
function byName(entries: readonly LockInfo[]): string[] {
  return entries.toSorted((a, b) => a.name.localeCompare(b.name)).map(({ name, mode }) => `${name} ${mode}`);
}
