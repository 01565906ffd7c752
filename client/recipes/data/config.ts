/**
 * A live value that ignores invalid writes. An instance that starts while the key is invalid looks for the last valid
 * value in the key's history, and then in a copy that running instances maintain, because history gets compacted.
 * The instances delete the copy when its key is gone, because the value may be a secret.
 */
import type { StandardSchema } from '../../api/standard-schema.ts';
import { cmp, del, put } from '../../api/txn.ts';
import { checkSchema, type Codec, TypedValues } from '../../api/typed-values.ts';
import type { WatchBatch } from '../../api/watch.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { type Revision, revision } from '../../core/ids.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.ts';
import { invalidArgument, isQuorateError, type QuorateError } from '../../core/quorate-error.ts';
import { RangeMirror } from '../runtime/range-mirror.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { commitWithRetries, isUnavailableOrBusy, withRetries } from '../runtime/retry.ts';
import { bufferFrom } from '../../wire/bytes.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { LiveView } from './live-view.ts';

/** Options of `client.config`. `timeout` (default: none) and `signal` apply to the first load. */
export interface ConfigOptions<Value> extends CallOptions {
  /** The value while the key is absent, or has never held a valid value. */
  readonly default: Value;
  /** Decodes the value. Default: JSON. */
  readonly codec?: Codec;
}

/** A change of a {@link Config}. With `error`, an invalid value was written, and `value` is the last valid one. */
export interface ConfigChange<Value> {
  readonly value: Value;
  readonly error: QuorateError | undefined;
}

const CONFIG_OPTIONS: NamesOf<ConfigOptions<unknown>> = { default: true, codec: true, ...CALL_OPTIONS };
export const COPY_PREFIX = 'lastValidConfig/';
/** A copy starts with the revision of its value in this many digits. */
const REVISION_DIGITS = 16;
/** The most earlier versions of the key that are read. */
const HISTORY_MAX = 100;
const UNREADABLE = ['COMPACTED', 'FUTURE_REVISION', 'PERMISSION_DENIED'] as const;

/**
 * The last valid value of a key, kept up to date.
 *
 * @example
 * ```ts
 * await using limits = await client.config('limits', z.object({ rps: z.number() }), { default: { rps: 100 } });
 * console.log(limits.value.rps);
 * ```
 */
export class Config<Value> extends LiveView<ConfigChange<Value>> {
  readonly #deps: RecipeDeps;
  readonly #key: string;
  readonly #codec: TypedValues<unknown, Value>;
  readonly #default: Value;
  #state: ConfigChange<Value>;
  readonly #range = new RangeMirror();
  /** The entry that `#state` reflects. */
  #current: KeyValue | null = null;
  /** The revision that wrote the value in use, or 0 for the default. */
  #validRevision = 0;
  /** The newest change of the copy that has not started yet. */
  #nextCopyUpdate: (() => Promise<void>) | undefined;
  #isUpdatingCopy = false;

  /** @internal */
  constructor(deps: RecipeDeps, key: string, schema: StandardSchema<unknown, Value>, options: ConfigOptions<Value>) {
    if (typeof key !== 'string') throw invalidArgument('the key of a config must be a string');
    checkOptions('client.config', options, CONFIG_OPTIONS);
    checkSchema('the schema in client.config(key, schema, options)', schema);
    if (!Object.hasOwn(options ?? {}, 'default')) throw invalidArgument('client.config needs the option default');
    super(deps, key, `the config ${JSON.stringify(key)}`);
    this.#deps = deps;
    this.#key = key;
    this.#codec = new TypedValues(schema, options.codec);
    this.#default = options.default;
    this.#state = { value: options.default, error: undefined };
  }

  /** The revision of the key's last write, valid or not, or 0 while the key is absent. Pass it to `kv.compareAndSwap`. */
  get modRevision(): Revision {
    return this.#current?.modRevision ?? revision(0);
  }

  /** The last valid value. */
  get value(): Value {
    return this.#state.value;
  }

  /** The INVALID_VALUE error while the key holds an invalid value. Otherwise undefined. */
  get error(): QuorateError | undefined {
    return this.#state.error;
  }

  /** @internal */
  protected async take(batch: WatchBatch): Promise<void> {
    this.#range.apply(batch);
    const [entry = null] = this.#range.keys.values();
    if (batch.kind === 'synced') await this.#become(entry, batch.revision, true);
    else if (batch.kind === 'events') {
      // Every event counts, because an invalid value may follow a valid one in the same batch.
      for (const event of batch.events) {
        if (event.kind === 'put') await this.#become(event.kv, event.kv.modRevision, false);
        else await this.#become(null, event.revision, false);
      }
    }
  }

  /** `followsGap` is true if earlier versions of the key were not received. */
  async #become(kv: KeyValue | null, at: Revision, followsGap: boolean): Promise<void> {
    const before = this.#current;
    const isSame =
      kv === null || before === null
        ? kv === before
        : kv.modRevision === before.modRevision && bufferFrom(kv.value).equals(before.value);
    if (kv === null) void this.#updateCopy(() => this.#deleteOutdatedCopy(revision(0)));
    if (isSame) return this.publish(at, []);
    const decoded = kv === null ? { value: this.#default } : await this.#decode(kv.value);
    if ('value' in decoded) {
      this.#state = { value: decoded.value, error: undefined };
      this.#validRevision = kv?.modRevision ?? 0;
      if (kv !== null) void this.#updateCopy(() => this.#copy(kv));
    } else if (kv !== null) {
      // A key that was deleted and created again starts from the default.
      const isNewKey = before?.createRevision !== kv.createRevision;
      const kept = isNewKey ? { value: this.#default, at: 0 } : { value: this.value, at: this.#validRevision };
      const found = followsGap ? await this.#findLastValid(kv) : undefined;
      const { value, at: validRevision } = found !== undefined && found.at > kept.at ? found : kept;
      this.#state = { value, error: decoded.error };
      this.#validRevision = validRevision;
      if (validRevision === 0) void this.#updateCopy(() => this.#deleteOutdatedCopy(kv.createRevision));
      this.#deps.logger.warn(`${decoded.error.message}; the last valid value stays in use`);
    }
    this.#current = kv;
    this.publish(at, [this.#state]);
  }

  async #findLastValid(invalid: KeyValue): Promise<{ value: Value; at: number } | undefined> {
    let kv: KeyValue | null = invalid;
    for (let count = 0; count < HISTORY_MAX && kv !== null && kv.version > 1; count += 1) {
      kv = await this.#read(this.#key, revision(kv.modRevision - 1));
      const decoded = kv === null ? undefined : await this.#decode(kv.value);
      if (kv === null || decoded === undefined || !('value' in decoded)) continue;
      void this.#updateCopy(this.#copy.bind(this, kv));
      return { ...decoded, at: kv.modRevision };
    }
    const copy = await this.#read(COPY_PREFIX + this.#key);
    if (copy === null || revisionOfCopy(copy) < invalid.createRevision) return undefined;
    const decoded = await this.#decode(copy.value.subarray(REVISION_DIGITS));
    return 'value' in decoded ? { ...decoded, at: revisionOfCopy(copy) } : undefined;
  }

  /** Reads through an outage of any length. Returns null if the revision is gone or the key is not readable. */
  async #read(key: string, at?: Revision): Promise<KeyValue | null> {
    const consistency = at === undefined ? 'linearizable' : { revision: at };
    try {
      return await withRetries(this.#deps, { signal: this.signal, retryIf: isUnavailableOrBusy }, (attempt) =>
        this.#deps.kv.get(key, { consistency, ...attempt }),
      );
    } catch (error) {
      if (UNREADABLE.some((code) => isQuorateError(error, code))) return null;
      throw error;
    }
  }

  /** Runs one change of the copy at a time. Never rejects: a client without write permission just reads. */
  async #updateCopy(update: () => Promise<void>): Promise<void> {
    this.#nextCopyUpdate = update;
    if (this.#isUpdatingCopy) return;
    this.#isUpdatingCopy = true;
    for (let next: typeof update | undefined = update; next !== undefined; next = this.#nextCopyUpdate) {
      this.#nextCopyUpdate = undefined;
      await next().catch((error: unknown) => this.#deps.logger.debug(`cannot update the copy of ${this.#key}`, error));
    }
    this.#isUpdatingCopy = false;
  }

  /** Deletes a copy from before the key's deletion. `createRevision` is that of the key, or 0 while it is absent. */
  async #deleteOutdatedCopy(createRevision: Revision): Promise<void> {
    const key = COPY_PREFIX + this.#key;
    const retrying = { signal: this.signal, retryIf: isUnavailableOrBusy };
    const { entries } = await withRetries(this.#deps, retrying, (attempt) =>
      this.#deps.kv.list(key, { keysOnly: true, ...attempt }),
    );
    const [copy] = entries;
    const hasKey = createRevision > 0;
    if (copy === undefined || (hasKey && copy.modRevision > createRevision)) return;
    const unchanged = [
      cmp(this.#key).createRevision.equals(createRevision),
      cmp(key).modRevision.equals(copy.modRevision),
    ];
    const txn = this.#deps
      .txn()
      .if(...unchanged)
      .then(del(key));
    await commitWithRetries(this.#deps, retrying, txn);
  }

  /** Copies a valid value, unless the copy is as new. */
  async #copy({ createRevision, modRevision, value }: KeyValue): Promise<void> {
    const key = COPY_PREFIX + this.#key;
    const copy = await this.#read(key);
    if (copy !== null && revisionOfCopy(copy) >= modRevision) return;
    const stamp = String(modRevision).padStart(REVISION_DIGITS, '0');
    // A restore may have removed the value meanwhile.
    const isInHistory = cmp(this.#key).modRevision.greaterThan(revision(modRevision - 1));
    const isSameKey = cmp(this.#key).createRevision.equals(createRevision);
    const write = put(key, Buffer.concat([Buffer.from(stamp), value]));
    for (const isOlder of [cmp(key).absent(), cmp(key).value.lessThan(stamp)].slice(copy === null ? 0 : 1)) {
      const txn = this.#deps.txn().if(isInHistory, isSameKey, isOlder).then(write);
      if ((await commitWithRetries(this.#deps, { signal: this.signal }, txn)).ok) return;
    }
  }

  async #decode(bytes: Uint8Array): Promise<{ value: Value } | { error: QuorateError }> {
    try {
      return { value: await this.#codec.decode(bytes, this.#key) };
    } catch (error) {
      if (!isQuorateError(error, 'INVALID_VALUE')) throw error;
      return { error };
    }
  }
}

function revisionOfCopy({ value }: KeyValue): number {
  return Number(bufferFrom(value).toString('latin1', 0, REVISION_DIGITS)) || 0;
}
