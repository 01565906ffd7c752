/** Runs one callback for each key under a prefix. The workers of `../sets` share the keys. */
import { keyOfItemId, workSetPrefix } from '../../../common/recipes/work-sets.ts';
import type { StandardSchema } from '../../api/standard-schema.ts';
import { checkSchema, type Codec, TypedValues } from '../../api/typed-values.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { describeTimeouts } from '../../calls/timeout-errors.ts';
import { checkInteger, invalid } from '../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.ts';
import { invalidArgument } from '../../core/quorate-error.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { MIRROR_LIMITS } from '../data/mirror.ts';
import { checkFunction } from '../runtime/arguments.ts';
import { checkName, WORKER_OPTIONS, type WorkDeps, type WorkerOptions } from '../workers/worker.ts';
import type { Assignment } from '../workers/assignment.ts';
import { fenceNameOf } from '../workers/fence-name.ts';
import type { SetSpec } from './engine/item-source.ts';
import { WORK_SET_POLICY } from './engine/set-policy.ts';
import { runSetWorker } from './engine/set-worker.ts';
import { decodeItem, type ItemSettings } from './item-settings.ts';
import { type ItemStatus, readStatus, readStatuses } from './item-status.ts';
import { KeySource } from './key-source.ts';

/** Options of {@link workSet}. */
export interface WorkSetOptions<Value> {
  /** The prefix of the keys that are the items. All workers of a name must use the same prefix. At most 1,024 bytes. */
  readonly prefix: string;
  /** The schema of the values, from zod, valibot or another Standard Schema library. */
  readonly value: StandardSchema<unknown, Value>;
  /** Decodes the values. Default: JSON. */
  readonly codec?: Codec;
  /**
   * How many milliseconds a worker waits before it hands items over, or takes those of a missing worker. New items, and the
   * replacement of a worker, do not wait. Default: 0.
   */
  readonly rebalanceDelay?: number;
  /** How many milliseconds a handover or restart waits for the callback to return. Default: 10,000. */
  readonly stopTimeout?: number;
  /** The most items. Beyond it, the oldest keys run, and the newest ones wait. Default: 100,000. */
  readonly maxKeys?: number;
  /** The most bytes of the items' keys and values, with the same effect. Default: 64 MiB. */
  readonly maxBytes?: number;
}

/** Options of {@link WorkSet.run}. */
export interface WorkSetRunOptions extends WorkerOptions {
  /** Where the application reaches this process, such as a URL. `status` returns it. At most 1,024 bytes. Default: none. */
  readonly address?: string | undefined;
}

/** An item that this worker owns. Both of its signals abort when it is handed over, changed, deleted or lost. */
export interface WorkItem<Value> extends Assignment {
  /** The key, relative to the prefix. */
  readonly key: string;
  readonly value: Value;
  /** A name for fences that is unique in the cluster, such as `work-sets/connectors/acme`. At most 255 bytes. */
  readonly name: string;
}

const OPTIONS: NamesOf<WorkSetOptions<unknown>> = {
  prefix: true,
  value: true,
  codec: true,
  rebalanceDelay: true,
  stopTimeout: true,
  maxKeys: true,
  maxBytes: true,
};
const RUN_OPTIONS: NamesOf<WorkSetRunOptions> = { ...WORKER_OPTIONS, address: true };
/** The limit of the prefix and of an address, which are part of each worker's record. */
const TEXT_BYTES_MAX = 1_024;

/** The keys under a prefix as long-running work, which the running workers share evenly. Create one with {@link workSet}. */
export class WorkSet<Value> {
  static {
    describeTimeouts(this, 'workSet', { status: 1, list: 0 }, (self) => self.#deps);
  }

  readonly #deps: WorkDeps;
  readonly #settings: ItemSettings<Value>;
  readonly #rebalanceDelay: number;
  readonly #stopTimeout: number | undefined;

  /** @internal */
  constructor(deps: WorkDeps, name: string, options: WorkSetOptions<Value>) {
    checkName('the name of a work set', name);
    if (typeof options !== 'object' || options === null)
      throw invalid('workSet needs options such as { prefix, value: schema }', options);
    checkOptions('workSet', options, OPTIONS);
    const { prefix, value, codec, rebalanceDelay = 0, stopTimeout } = options;
    const { maxKeys = MIRROR_LIMITS.maxKeys, maxBytes = MIRROR_LIMITS.maxBytes } = options;
    checkPrefix(prefix, workSetPrefix(name));
    checkSchema('value', value);
    checkInteger('rebalanceDelay', rebalanceDelay, 0);
    checkInteger('maxKeys', maxKeys, 1);
    checkInteger('maxBytes', maxBytes, 1);
    const values = new TypedValues(value, codec);
    this.#deps = deps;
    this.#settings = { name, prefix, prefixBytes: Buffer.byteLength(prefix), values, maxKeys, maxBytes };
    this.#rebalanceDelay = rebalanceDelay;
    this.#stopTimeout = stopTimeout;
  }

  /**
   * Joins as a worker, and calls `body` for each item that it gets. If `body` throws or stalls, the item runs again after a
   * backoff of 1 to 30 s, possibly on another worker. If `body` returns, the worker keeps the item until its value changes.
   * Resolves when `signal` or `close` has stopped the worker.
   *
   * @throws INVALID_ARGUMENT if the running workers use another `prefix`.
   * @example
   * ```ts
   * await connectors.run(async ({ key, value, signal }) => {
   *   while (!signal.aborted) await pullNextPage(key, value.url);
   * });
   * ```
   */
  async run(body: (item: WorkItem<Value>) => unknown, options: WorkSetRunOptions = {}): Promise<void> {
    checkFunction('the argument of workSet.run', body);
    checkOptions('workSet.run', options, RUN_OPTIONS);
    const { address, ...workerOptions } = options;
    if (address !== undefined) checkText('address', address);
    const settings = this.#settings;
    const { name, prefix } = settings;
    const start = async (kv: KeyValue, id: string, assignment: Assignment): Promise<() => unknown> => {
      const fields = {
        key: kv.key.slice(prefix.length),
        value: await decodeItem(settings, kv),
        name: fenceNameOf(this.#deps, workSetPrefix(this.#settings.name) + id),
      };
      const item = Object.assign(assignment, fields);
      return () => body(item);
    };
    const spec: SetSpec = {
      noun: 'item',
      policy: WORK_SET_POLICY,
      label: `the work set ${JSON.stringify(name)}`,
      metricName: workSetPrefix(name).slice(0, -1),
      prefix: workSetPrefix(name),
      fields: { prefix, address },
      rebalanceDelay: this.#rebalanceDelay,
      progressTimeout: options.progressTimeout ?? Infinity,
      compare: (a, b) => (a < b ? -1 : Number(a > b)),
      namesOf: (id) => {
        const item = keyOfItemId(id) ?? id;
        return { text: `item ${JSON.stringify(item)}`, traced: { name, item }, reported: { item: id } };
      },
      open: (worker, onChange, onBatch) => new KeySource(worker, settings, start, onChange, onBatch),
    };
    await runSetWorker(this.#deps, spec, { ...workerOptions, stopTimeout: options.stopTimeout ?? this.#stopTimeout });
  }

  /**
   * Reads the state of an item, or null if its key does not exist. It needs no worker in this client. The owner can change
   * at any time, so a process that receives a forwarded request must check that it runs the item.
   *
   * @example
   * const address = (await connectors.status('acme'))?.address;
   */
  async status(key: string, options: CallOptions = {}): Promise<ItemStatus | null> {
    if (typeof key !== 'string') throw invalid('the key of an item must be a string', key);
    checkOptions('workSet.status', options, CALL_OPTIONS);
    return readStatus(this.#deps, this.#settings, key, options);
  }

  /**
   * Reads the state of all items, in key order.
   *
   * @throws MIRROR_TOO_LARGE beyond `maxKeys` or `maxBytes`.
   */
  async list(options: CallOptions = {}): Promise<readonly ItemStatus[]> {
    checkOptions('workSet.list', options, CALL_OPTIONS);
    return readStatuses(this.#deps, this.#settings, options);
  }
}

function checkText(name: string, text: unknown): asserts text is string {
  if (typeof text !== 'string' || /\p{Surrogate}/u.test(text)) throw invalid(`${name} must be a text`, text);
  const bytes = Buffer.byteLength(text);
  if (bytes > TEXT_BYTES_MAX) throw invalidArgument(`${name} has ${bytes} bytes, and the limit is ${TEXT_BYTES_MAX}`);
}

/** The set's own keys would otherwise be items, each of which causes further keys. */
function checkPrefix(prefix: unknown, reserved: string): void {
  checkText('prefix', prefix);
  if (reserved.startsWith(prefix) || prefix.startsWith(reserved))
    throw invalid(`prefix must not overlap ${JSON.stringify(reserved)}, which the work set reserves`, prefix);
}
