/** Keeps the key of one service instance, and its DNS record, equal to the instance's state. */
import {
  decodeOwnership,
  instanceKey,
  type InstanceState,
  RECORD_BYTES_MAX,
} from '../../../common/recipes/registry.ts';
import { cmp, del, put } from '../../api/txn.ts';
import { stringifyForSchema } from '../../api/json-loss.ts';
import { orInvalid } from '../../api/typed-values.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { ChangeSignal } from '../../calls/change-signal.ts';
import { pause, withTimeout } from '../../calls/waiting.ts';
import { revision } from '../../core/ids.ts';
import { describeTimeouts } from '../../calls/timeout-errors.ts';
import type { DisconnectOptions } from '../../core/disconnect-options.ts';
import { checkMs, invalid } from '../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf, usableOptions } from '../../core/option-names.ts';
import type { OutageOptions } from '../../core/outage-options.ts';
import { invalidArgument, messageOf, QuorateError } from '../../core/quorate-error.ts';
import { randomId } from '../../lib/random.ts';
import { reportCaught } from '../../lib/callback-observer.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { checkName, runWorker, type Worker, type WorkDeps } from '../workers/worker.ts';
import { type DnsRecord, dnsRecordOf, dnsWrites, followDns, type KeyCopies, type Write } from './dns-record.ts';
import { checkFunction } from '../runtime/arguments.ts';

/** Options of {@link Registry.register}. `timeout` (default: none) and `signal` apply to the first registration. */
export interface RegisterOptions extends CallOptions, DisconnectOptions, OutageOptions {
  /** Identifies the instance. A new registration with the same ID replaces the older one. Default: a random ID. */
  readonly id?: string;
  /** Where clients reach the instance. For gRPC and DNS it must be `HOST:PORT`. */
  readonly address: string;
  /** Any JSON object that observers may need, such as a version or a zone. Default: `{}`. */
  readonly metadata?: Readonly<Record<string, unknown>>;
  /**
   * A health check. The instance is `failing` while it returns false, throws, or takes longer than `checkInterval`. In
   * the last case, `signal` aborts, and the next check waits until this one has ended.
   */
  readonly check?: (signal: AbortSignal) => unknown;
  /** The milliseconds between two checks. Default: 5,000. */
  readonly checkInterval?: number;
  /** The TTL of the lease in milliseconds, which is how long a dead instance stays listed. Default: 10,000. */
  readonly ttl?: number;
  /** Also writes a record for CoreDNS's etcd plugin: the domain `name`, under the plugin's `path` (default: `/skydns`). */
  readonly dns?: { readonly name: string; readonly path?: string };
}

const OPTIONS: NamesOf<RegisterOptions> = {
  id: true,
  address: true,
  metadata: true,
  check: true,
  checkInterval: true,
  ttl: true,
  releaseOnDisconnect: true,
  outageGrace: true,
  dns: true,
  ...CALL_OPTIONS,
};
const CHECK_INTERVAL_MS = 5_000;

/** An instance in a {@link Registry}. It registers again after a lost lease, until it is closed. */
export class Registration implements AsyncDisposable {
  static {
    describeTimeouts(this, 'registration', { drain: 0 }, (self) => self.#deps);
  }

  readonly id: string;
  readonly #deps: WorkDeps;
  readonly #options: RegisterOptions;
  readonly #name: string;
  readonly #key: string;
  /** The stored record without its state. `owner` distinguishes this registration from another with the same ID. */
  readonly #record: { readonly address: string; readonly metadata: unknown; readonly owner: string };
  readonly #dns: DnsRecord | undefined;
  readonly #changes: ChangeSignal;
  readonly #ending = new AbortController();
  #running: Promise<void> = Promise.resolve();
  #isHealthy = true;
  #isDraining = false;
  #hasRegistered = false;
  /** The store's revision just before the first write. Of two registrations with one ID, the later one has the key. */
  #since = 0;
  /** Resolves when the cluster next has the current state, or the registration has ended. */
  #stored = Promise.withResolvers<void>();

  /** @internal */
  constructor(deps: WorkDeps, service: string, options: RegisterOptions) {
    checkOptions('registry.register', options, OPTIONS);
    if (typeof options?.address !== 'string' || options.address === '')
      throw invalid('address must be a text', options?.address);
    const {
      id = randomId(deps.random, 2),
      address,
      metadata = {},
      check,
      checkInterval = CHECK_INTERVAL_MS,
      dns,
    } = options;
    checkName('the ID of an instance', id);
    checkMs('checkInterval', checkInterval);
    if (check !== undefined) checkFunction('check', check);
    this.id = id;
    this.#deps = deps;
    this.#options = { ...options };
    this.#name = `the instance ${JSON.stringify(id)} of ${JSON.stringify(service)}`;
    this.#key = instanceKey(service, id);
    this.#record = { address, metadata: copyMetadata(address, metadata), owner: randomId(deps.random, 2) };
    this.#dns = dns && dnsRecordOf(id, this.#record, dns);
    const dnsKey = `${deps.requests.namespace?.toString() ?? ''}${this.#dns?.key}`;
    if (dns !== undefined && (!dnsKey.startsWith('/') || dnsKey.includes('//')))
      throw invalid(
        'for CoreDNS, the namespace and dns.path must form a key that starts with "/" and has no "//"',
        dnsKey,
      );
    this.#changes = new ChangeSignal(deps.clock);
  }

  get state(): InstanceState {
    if (this.#isDraining) return 'draining';
    return this.#isHealthy ? 'ready' : 'failing';
  }

  /** Aborts when the registration ends permanently: with CLOSED, or with an error such as PERMISSION_DENIED. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  /**
   * Takes the instance out of rotation permanently, and resolves when the cluster has stored that. Call it before the server
   * stops accepting requests. Rejects with DEADLINE_EXCEEDED after the client's timeout, and the instance stays draining.
   */
  async drain(options: CallOptions = {}): Promise<void> {
    const { signal, timeout } = usableOptions(this.#deps.logger, 'registration.drain', options, CALL_OPTIONS);
    this.#isDraining = true;
    this.#changes.notify();
    await this.#untilStored({ signal, timeout: timeout ?? this.#deps.timeoutMs });
  }

  /** Removes the instance. Idempotent, and never rejects: during an outage, the instance expires with its lease. */
  close(): Promise<void> {
    usableOptions(this.#deps.logger, 'registration.close', arguments[0], {});
    this.#ending.abort(new QuorateError('CLOSED', { detail: `${this.#name} is closed` }));
    return this.#running;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal Waits for the first check and the first write. */
  async start(): Promise<this> {
    const { ttl, releaseOnDisconnect, outageGrace, timeout, signal, check } = this.#options;
    const checked = Promise.withResolvers<void>();
    const spec = {
      name: this.#name,
      signal: this.signal,
      takesOverKeys: true,
      releaseOnDisconnect,
      outageGrace,
      ...(ttl !== undefined && { ttl }),
    };
    this.#running = runWorker(this.#deps, spec, async (worker) => {
      await withTimeout(this.#deps.clock, worker, checked.promise);
      await this.#publish(worker);
    }).then(
      () => void this.close(),
      (error: unknown) => {
        if (this.#hasRegistered) this.#deps.logger.error(`${this.#name} is no longer registered: ${messageOf(error)}`);
        this.#ending.abort(error);
      },
    );
    void this.#running.then(() => this.#stored.resolve());
    if (check === undefined) checked.resolve();
    else void this.#runChecks(check, checked.resolve);
    try {
      await this.#untilStored({ timeout, signal });
    } catch (error) {
      void this.close();
      throw error;
    }
    if (!this.#hasRegistered) throw this.signal.reason;
    return this;
  }

  /** Also resolves when the registration has ended, because the instance then gets no traffic either. */
  #untilStored(options: CallOptions): Promise<void> {
    const stored = this.#stored.promise;
    return withTimeout(this.#deps.clock, options, stored, `the state of ${this.#name} was not stored in time`);
  }

  async #runChecks(check: (signal: AbortSignal) => unknown, onChecked: () => void): Promise<void> {
    const { clock, logger, tasks } = this.#deps;
    const { checkInterval: timeout = CHECK_INTERVAL_MS } = this.#options;
    const { signal } = this;
    while (!signal.aborted && !tasks.stopSignal.aborted && !this.#isDraining) {
      const late = new AbortController();
      const thrown: unknown[] = [];
      const checking = (async () => ((await check(late.signal)) === false ? 'it returned false' : undefined))().catch(
        (error: unknown) => {
          thrown.push(error);
          reportCaught(logger, `the check of ${this.#name}`, error);
          return messageOf(error);
        },
      );
      const problem = await withTimeout(clock, { timeout, signal }, checking).catch(() => 'it timed out');
      late.abort();
      if (signal.aborted) return;
      if (problem !== undefined && this.#isHealthy)
        logger.warn(`the check of ${this.#name} failed: ${problem}`, ...thrown);
      this.#isHealthy = problem === undefined;
      this.#changes.notify();
      onChecked();
      await Promise.all([checking, pause(clock, timeout, signal).catch(() => undefined)]);
    }
  }

  async #publish(worker: Worker): Promise<void> {
    const { lease } = worker;
    const copy = worker.follow(this.#key, this.#changes);
    const dnsCopies = this.#dns === undefined ? [] : await followDns(worker, this.#dns, this.#changes);
    const copies: KeyCopies = new Map([[this.#key, copy], ...dnsCopies]);
    await worker.repeat(this.#changes, async () => {
      if (![...copies.values()].every(({ isCurrent }) => isCurrent)) return;
      this.#since ||= copy.revision;
      const writes = this.#writes(copies, worker);
      if (writes.length === 0) {
        this.#hasRegistered = true;
        this.#stored.resolve();
        this.#stored = Promise.withResolvers();
        return;
      }
      const ops = writes.map(({ key, value }) => (value === undefined ? del(key) : put(key, value, { lease })));
      const areUnchanged = [...copies].map(([key, { keys }]) =>
        cmp(key).modRevision.equals(keys.get(key)?.modRevision ?? revision(0)),
      );
      const result = await worker.commit(
        this.#deps
          .txn()
          .if(...areUnchanged)
          .then(...ops),
      );
      if (result.ok) for (const { key } of writes) copies.get(key)?.expectWrite(result.revision);
    });
  }

  /** Returns the writes that bring the instance's key and DNS record up to date. */
  #writes(copies: KeyCopies, { lease }: Worker): readonly Write[] {
    const kv = copies.get(this.#key)?.keys.get(this.#key);
    const text = this.#textToStore(kv);
    const isOutdated = text !== undefined && (kv?.lease !== lease.id || kv.text() !== text);
    const writes = isOutdated ? [{ key: this.#key, value: text }] : [];
    const dns = this.#dns;
    if (dns === undefined) return writes;
    const isReady = text !== undefined && this.state === 'ready';
    // Without read permission, the DNS record changes only together with the instance's key.
    if (!copies.has(dns.key))
      return isOutdated ? [...writes, { key: dns.key, value: isReady ? dns.value : undefined }] : [];
    const replacedLease = isOutdated ? kv?.lease : undefined;
    return [...writes, ...dnsWrites(dns, copies, { isReady, lease: lease.id, replacedLease })];
  }

  /** Returns undefined if the key belongs to a newer registration with the same ID. */
  #textToStore(kv: KeyValue | undefined): string | undefined {
    const stored = decodeOwnership(kv?.text());
    const isOwn = stored.owner === this.#record.owner;
    // If both began at the same revision, the one that has written the key keeps it.
    if (kv?.lease !== undefined && !isOwn && stored.since >= this.#since) return undefined;
    // An operator drains an instance by adding this field.
    if (isOwn && stored.drain) this.#isDraining = true;
    return JSON.stringify({ ...this.#record, since: this.#since, state: this.state, ttl: this.#options.ttl });
  }
}

/** Returns `metadata` as observers will see it. */
function copyMetadata(address: string, metadata: unknown): unknown {
  const text = orInvalid('metadata cannot be written as JSON', () => stringifyForSchema(metadata) ?? '');
  if (!text.startsWith('{')) throw invalid('metadata must be an object', metadata);
  const bytes = Buffer.byteLength(address + text);
  if (bytes > RECORD_BYTES_MAX)
    throw invalidArgument(`address and metadata have ${bytes} bytes, and the limit is ${RECORD_BYTES_MAX}`);
  return JSON.parse(text);
}
