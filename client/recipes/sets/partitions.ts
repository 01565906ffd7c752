/** Splits numbered partitions over workers. The workers of `../sets` share them. */
import { partitionsPrefix } from '../../../common/recipes/partitions.ts';
import { PARTITIONS_MAX } from '../../../common/recipes/sets.ts';
import { checkInteger } from '../../core/numbers.ts';
import { checkOptions, type NamesOf } from '../../core/option-names.ts';
import { checkFunction } from '../runtime/arguments.ts';
import { checkName, WORKER_OPTIONS, type WorkerOptions, type WorkDeps } from '../workers/worker.ts';
import type { Assignment } from '../workers/assignment.ts';
import type { ItemSource, SetSpec } from './engine/item-source.ts';
import { PARTITION_POLICY } from './engine/set-policy.ts';
import { runSetWorker } from './engine/set-worker.ts';

/** One run of a partition. Both of its signals abort when a handover begins, the partition is lost, or the run fails. */
export interface Partition extends Assignment {
  /** The number of the partition, from 0 to `count - 1`. */
  readonly index: number;
}

/** Options of `client.partitions`. */
export interface PartitionsOptions {
  /** The number of partitions, from 1 to 4,096. All workers of a name must use the same count. */
  readonly count: number;
  /**
   * How many milliseconds a worker waits before it hands partitions over, or takes those of a missing worker. A
   * replacement takes free partitions at once. Default: 0.
   */
  readonly rebalanceDelay?: number;
  /** How many milliseconds a handover waits for the old owner's function to return. Default: 10,000. */
  readonly stopTimeout?: number | undefined;
}

type Settings = PartitionsOptions & { readonly name: string; readonly rebalanceDelay: number };

const OPTIONS: NamesOf<PartitionsOptions> = { count: true, rebalanceDelay: true, stopTimeout: true };

/** A fixed number of partitions, which the running workers share evenly. */
export class Partitions {
  readonly #deps: WorkDeps;
  readonly #settings: Settings;

  /** @internal */
  constructor(deps: WorkDeps, name: string, options: PartitionsOptions) {
    checkName('the name of a partition set', name);
    checkOptions('client.partitions', options, OPTIONS);
    checkInteger('count', options?.count, 1, PARTITIONS_MAX);
    const { count, rebalanceDelay = 0, stopTimeout } = options;
    checkInteger('rebalanceDelay', rebalanceDelay, 0);
    this.#deps = deps;
    this.#settings = { name, count, rebalanceDelay, stopTimeout };
  }

  /**
   * Joins as a worker, and calls `body` for each partition that it gets. If `body` throws, the error is logged, and the
   * partition runs again after a backoff of 1 to 30 s, possibly on another worker. If `body` returns early, the worker keeps
   * the partition. Resolves when `signal` or `close` has stopped the worker.
   *
   * @throws INVALID_ARGUMENT if the running workers use another `count`.
   * @example
   * ```ts
   * await client.partitions('mail', { count: 64 }).run(async ({ index, signal }) => {
   *   while (!signal.aborted) await sendNext(index);
   * });
   * ```
   */
  async run(body: (partition: Partition) => unknown, options: WorkerOptions = {}): Promise<void> {
    checkFunction('the argument of partitions.run', body);
    checkOptions('partitions.run', options, WORKER_OPTIONS);
    const { name, count, rebalanceDelay, stopTimeout } = this.#settings;
    const spec: SetSpec = {
      noun: 'partition',
      policy: PARTITION_POLICY,
      label: `the partitions ${JSON.stringify(name)}`,
      metricName: name,
      prefix: partitionsPrefix(name),
      fields: { count },
      rebalanceDelay,
      progressTimeout: options.progressTimeout ?? Infinity,
      compare: (a, b) => Number(a) - Number(b),
      namesOf: (id) => {
        const partition = Number(id);
        return { text: `partition ${id}`, traced: { name, partition }, reported: { partition } };
      },
      open: (_, onChange) => numbersBelow(count, body, onChange),
    };
    await runSetWorker(this.#deps, spec, { ...options, stopTimeout: options.stopTimeout ?? stopTimeout });
  }
}

function numbersBelow(count: number, body: (partition: Partition) => unknown, onAdd: (id: string) => void): ItemSource {
  const ids = new Set(Array.from({ length: count }, (_, index) => String(index)));
  for (const id of ids) onAdd(id);
  return {
    isKnown: true,
    has: (id) => ids.has(id),
    prepare(id, assignment) {
      const partition = Object.assign(assignment, { index: Number(id) });
      return () => body(partition);
    },
  };
}
