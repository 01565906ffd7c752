import {
  END,
  isScheduleName,
  keyAfterPrefix,
  ROOT,
  SCHEDULE_NAME_BYTES_MAX,
  ScheduleKeys,
  scheduleOf,
  slotText,
} from '../../../common/recipes/schedule-keys.ts';
import { lastFrom, type RunState } from '../../../common/recipes/schedule-records.ts';
import { cmp, del, get, put } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { timeLeft, type TimeLeft, withTimeout } from '../../calls/waiting.ts';
import { checkObject } from '../../core/argument-types.ts';
import { CALL_OPTIONS, checkOptions } from '../../core/option-names.ts';
import { describeTimeouts } from '../../calls/timeout-errors.ts';
import { invalid } from '../../core/numbers.ts';
import { invalidArgument, isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { chunksOf } from '../../lib/chunks.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { RangeResult } from '../../wire/kv-responses.ts';
import { readScheduleState, newestRuns } from './schedule-state.ts';
import { ClusterCron } from './cluster-cron.ts';
import type { CronDeps } from './cron-deps.ts';
import { findGrammarError } from './crontab.ts';
import { DELETES_MAX, recordRanges, scheduleExists } from './ownership.ts';
import { hasRule } from './registration.ts';
import { loadParser } from './rule-parser.ts';
import type { CronJob } from './run.ts';
import { Schedule } from './schedule.ts';
import { CRON_OPTIONS, type CronOptions, type IntervalCronOptions, localOptionsFrom, policyFrom } from './spec.ts';
import { newTiming, type Timing } from './timing.ts';
import { checkTimezone, checkUnambiguous } from './zone.ts';

/** One entry in the history of a schedule. */
export interface PastRun {
  /** The scheduled time of the run, or the time at which it was triggered. */
  readonly scheduledAt: Date;
  /**
   * The recorded state, or `lost` if the instance died or failed to record the end of the run. A run that an instance
   * returned without starting it is `missed` until an instance claims it again.
   */
  readonly state: RunState | 'lost';
  /** The number of the latest attempt, starting at 1. */
  readonly attempt: number;
  /** The instance that claimed the run: the `name` option of its client, or its host name and process ID. */
  readonly by: string;
  /** When the job started. Undefined if it was skipped or has not ended, because both times are recorded at the end. */
  readonly startedAt: Date | undefined;
  /** When the job ended. Undefined if it was skipped or has not ended. */
  readonly endedAt: Date | undefined;
  /** The delay from `scheduledAt` to `startedAt`. */
  readonly lateMs: number | undefined;
  /** The fencing token of the run, recorded when the job ends. */
  readonly token: number | undefined;
  /** The first line of the error, if the run failed. */
  readonly error: string | undefined;
  /** Set if the run is `failed` because a stop, a forced release or an outage has ended it, and not its job. */
  readonly wasInterrupted?: true;
}

/** A summary of one schedule, returned by {@link Schedules.list}. */
export interface ScheduleInfo {
  readonly name: string;
  /** The cron rule. Undefined for an interval, and for a `clusterCron` task, whose rule is known only to `node-cron`. */
  readonly rule: string | undefined;
  readonly timezone: string | undefined;
  /** The interval in milliseconds, if the schedule has one instead of a rule. */
  readonly every?: number;
  /** The next scheduled time, without `spread`. If it is long past, no instance is running the schedule. */
  readonly next: Date | undefined;
  /** The schedule's newest recorded run, which may still be running or may have been skipped. */
  readonly lastRun: PastRun | undefined;
  /** The `scheduledAt` of a run that `trigger` has requested, until an instance claims it. */
  readonly pendingRun?: Date;
  /** The number of failed or lost runs in the retained history. */
  readonly failures: number;
}

const LIST_OPTIONS = { names: true, ...CALL_OPTIONS } as const;
const PAGE_KEYS = 1_000;

const CLUSTER_CRON_OPTIONS = {
  name: true,
  timezone: true,
  overlap: true,
  startWithin: true,
  keep: true,
  stopTimeout: true,
  jobTimeout: true,
  expectedDuration: true,
  progressTimeout: true,
  ttl: true,
  outageGrace: true,
} as const;

interface Closable {
  /** Resolves once the rule is stored in the cluster. Absent for `clusterCron` tasks, which store no rule. */
  readonly registered?: Promise<void>;
  close(options: { readonly timeout: number }): Promise<void>;
}

/** Lists, triggers and removes the schedules of the cluster, whichever instances run them. */
export class Schedules {
  static {
    describeTimeouts(this, 'schedules', { list: 0, history: 1, trigger: 1, remove: 1 }, (self) => self.#deps);
  }

  readonly #deps: CronDeps;
  /** The schedules that this client runs, by name. */
  readonly #open = new Map<string, Closable>();
  readonly #executing = new Map<string, object>();

  /** @internal */
  constructor(deps: CronDeps) {
    this.#deps = deps;
  }

  /** Returns all schedules in the order of their keys, or those of `names` that exist. */
  async list(options: CallOptions & { readonly names?: readonly string[] } = {}): Promise<readonly ScheduleInfo[]> {
    checkOptions('schedules.list', options, LIST_OPTIONS);
    const { names, ...call } = options;
    const left = this.#shareTimeout(call);
    if (names === undefined) return this.#listAll(left);
    if (!Array.isArray(names)) throw invalid('names must be an array of the names of schedules', names);
    for (const name of names) checkName(name);
    const infos: ScheduleInfo[] = [];
    for (const name of names) {
      const { entries } = await this.#deps.kv.list({ prefix: ScheduleKeys.of(name).prefix }, left());
      for (const info of summariesOf(entries)) infos.push(info);
    }
    return infos;
  }

  /** Returns the retained runs of a schedule, newest first. The list is empty if the schedule does not exist. */
  async history(name: string, options: CallOptions = {}): Promise<readonly PastRun[]> {
    checkName(name);
    checkOptions('schedules.history', options, CALL_OPTIONS);
    const keys = ScheduleKeys.of(name);
    const { entries } = await this.#deps.kv.list({ prefix: keys.prefix }, options);
    return pastRuns(new Map(entries.map((kv) => [kv.key, kv])), keys);
  }

  /**
   * Requests one extra run now, without waiting for it, and returns its `scheduledAt`. Another call before an instance
   * has claimed the run replaces it. Rejects with KEY_NOT_FOUND unless `client.cron` has registered the schedule.
   */
  async trigger(name: string, options: CallOptions = {}): Promise<Date> {
    checkName(name);
    checkOptions('schedules.trigger', options, CALL_OPTIONS);
    const { txn, memberTime, clock, timeoutMs } = this.#deps;
    const { signal, timeout = timeoutMs } = options;
    const left = timeLeft(clock, { signal, timeout }, 1);
    const keys = ScheduleKeys.of(name);
    let own = this.#open.get(name)?.registered;
    for (;;) {
      const { results } = await txn().then(get(keys.spec), get(keys.last)).commit(left());
      const [spec, last] = results;
      const decided = lastFrom(last?.text() ?? '')?.slot;
      if (!spec || !last || decided === undefined || !scheduleExists(spec, last)) {
        if (own !== undefined) {
          // This client's own registration may still be in flight, because `client.cron` does not wait for it.
          await withTimeout(clock, left(), own, 'the schedule is not registered in the cluster yet');
          own = undefined;
          continue;
        }
        const detail = `no instance of client.cron has registered a schedule ${JSON.stringify(name)}`;
        throw new QuorateError('KEY_NOT_FOUND', { detail });
      }
      const slot = Math.max(Math.floor(memberTime() ?? clock.wallTime()), decided + 1);
      const trigger = txn()
        .if(cmp(keys.last).modRevision.equals(last.modRevision))
        .then(put(keys.triggered, slotText(slot)));
      if ((await trigger.commit(left())).ok) return new Date(slot);
    }
  }

  /** Deletes a schedule and its history, but no application keys. Instances that still run it register it again. */
  async remove(name: string, options: CallOptions = {}): Promise<void> {
    checkName(name);
    checkOptions('schedules.remove', options, CALL_OPTIONS);
    const { kv, txn } = this.#deps;
    const left = this.#shareTimeout(options);
    const keys = ScheduleKeys.of(name);
    const { entries } = await kv.list({ prefix: keys.prefix }, left());
    const deletes = recordRanges(entries, keys).map((range) => del(range));
    for (const chunk of chunksOf(deletes, DELETES_MAX)) {
      await txn()
        .then(...chunk)
        .commit(left());
    }
  }

  /** @internal Applications call `client.cron`. */
  async start(name: string, options: CronOptions | IntervalCronOptions, job: CronJob): Promise<Schedule> {
    checkName(name);
    checkOptions('client.cron', options, CRON_OPTIONS);
    checkObject("a schedule needs options such as { rule: '0 3 * * *', timezone: 'UTC' }", options);
    const { rule, timezone, dayFields, every }: Timing = options;
    const policy = policyFrom(options);
    if (typeof job !== 'function') throw invalidArgument('a schedule needs a job');
    const local = localOptionsFrom(options);
    const parse = await loadParser();
    const spec = { ...newTiming({ rule, timezone, dayFields, every }, parse), ...policy };
    const grammarError = findGrammarError(spec.rule);
    if (grammarError !== undefined) {
      if (!(await hasRule(this.#deps, ScheduleKeys.of(name), spec.rule))) throw grammarError;
      this.#deps.logger.warn(`schedule ${JSON.stringify(name)} keeps the malformed ${grammarError.detail}`);
    }
    if (options.replace === true) void this.#open.get(name)?.close({ timeout: Infinity });
    const args = { deps: this.#deps, name, spec, parse, job, local, executing: this.#executing };
    return this.#admit(name, (onClosed) => new Schedule({ ...args, onClosed }));
  }

  /** @internal */
  async coordinate(name: string, options: Omit<CronOptions, 'rule'>): Promise<ClusterCron> {
    checkName(name);
    checkOptions('clusterCron', options, CLUSTER_CRON_OPTIONS);
    const { timezone } = options;
    checkTimezone(timezone);
    checkUnambiguous(timezone);
    const policy = { ...policyFrom(options), timezone, local: localOptionsFrom(options) };
    return this.#admit(name, (onClosed) => new ClusterCron(this.#deps, name, policy, onClosed));
  }

  /** @internal Closes this client's schedules. The client waits for their jobs as running tasks. */
  close(): void {
    for (const schedule of this.#open.values()) void schedule.close({ timeout: Infinity });
  }

  /** A given `timeout` covers all requests of the call. Without one, each request has the client's timeout. */
  #shareTimeout(options: CallOptions): TimeLeft {
    if (options.timeout === undefined) return () => options;
    const left = timeLeft(this.#deps.clock, options);
    return () => ({ ...options, ...left() });
  }

  /** Creates and tracks a schedule. Rejects a duplicate name, as each would mistake the other's runs for its own. */
  #admit<Item extends Closable>(name: string, make: (onClosed: () => void) => Item): Item {
    this.#deps.tasks.assertOpen();
    if (!this.#deps.isExactlyOnce()) {
      throw new QuorateError('UNSUPPORTED', {
        detail: 'schedules need a Quorate cluster: etcd does not support grants',
      });
    }
    if (this.#open.has(name)) {
      throw invalidArgument(`this client runs the schedule ${JSON.stringify(name)} already: close that one first`);
    }
    const item = make(() => {
      if (this.#open.get(name) === item) this.#open.delete(name);
    });
    this.#open.set(name, item);
    return item;
  }

  /** Reads the keys of each schedule in one request, so that a run and its `live` key agree. */
  async #listAll(left: TimeLeft): Promise<readonly ScheduleInfo[]> {
    const { kv } = this.#deps;
    const infos: ScheduleInfo[] = [];
    let start: string | Uint8Array = ROOT;
    for (;;) {
      // Only keys are read first, because an application can store large values here.
      const page: RangeResult = await kv.list({ start, end: END }, { ...left(), limit: PAGE_KEYS, keysOnly: true });
      const last = page.entries.at(-1);
      if (last === undefined) return infos;
      const names = new Set(page.entries.flatMap(({ key }) => scheduleOf(key) ?? []));
      const end = keyAfterPrefix(last.keyBytes);
      const found = await kv.list({ start, end }, left()).then(
        ({ entries }) => summariesOf(entries),
        (error: unknown) => {
          if (!isQuorateError(error, 'RESPONSE_TOO_LARGE')) throw error;
          return this.list({ ...left(), names: [...names].filter(isScheduleName) });
        },
      );
      for (const info of found) infos.push(info);
      start = end;
    }
  }
}

/** Returns the summaries of the schedules that have all their keys in `entries`. */
function summariesOf(entries: readonly KeyValue[]): readonly ScheduleInfo[] {
  const byName = Map.groupBy(entries, ({ key }) => scheduleOf(key));
  return [...byName].flatMap(([name, own]) => (name === undefined ? [] : (summaryOf(name, own) ?? [])));
}

/** Returns undefined if the keys under the schedule's prefix are not schedule records. */
function summaryOf(name: string, entries: readonly KeyValue[]): ScheduleInfo | undefined {
  const keys = ScheduleKeys.of(name);
  const byKey = new Map(entries.map((kv) => [kv.key, kv]));
  const { spec, last, triggered } = readScheduleState(byKey, keys);
  if (spec === undefined && !scheduleExists(byKey.get(keys.spec), byKey.get(keys.last))) return undefined;
  const runs = pastRuns(byKey, keys);
  const isPending = triggered !== undefined && last !== undefined && triggered > last.slot;
  return {
    name,
    rule: spec?.rule,
    timezone: spec?.timezone,
    ...(spec?.every !== undefined && { every: spec.every }),
    next: last?.next === undefined ? undefined : new Date(last.next),
    lastRun: runs[0],
    ...(isPending && { pendingRun: new Date(triggered) }),
    failures: runs.filter(({ state }) => state === 'failed' || state === 'lost').length,
  };
}

function pastRuns(byKey: Parameters<typeof newestRuns>[0], keys: ScheduleKeys): readonly PastRun[] {
  return newestRuns(byKey, keys).map(({ slot, run, isLive }) => ({
    scheduledAt: new Date(slot),
    state: run.state !== 'running' || isLive ? run.state : run.pending === 1 ? 'missed' : 'lost',
    attempt: Math.max(1, run.attempt),
    by: run.by,
    startedAt: run.startedAt === undefined ? undefined : new Date(run.startedAt),
    endedAt: run.endedAt === undefined ? undefined : new Date(run.endedAt),
    lateMs: run.startedAt === undefined ? undefined : Math.max(0, run.startedAt - slot),
    token: run.token,
    error: run.error,
    ...(run.wasInterrupted && { wasInterrupted: true }),
  }));
}

function checkName(name: unknown): asserts name is string {
  if (typeof name === 'string' && isScheduleName(name)) return;
  const actual = typeof name === 'string' ? `${Buffer.byteLength(name)} bytes` : String(name);
  throw invalidArgument(`a schedule needs a name of 1 to ${SCHEDULE_NAME_BYTES_MAX} bytes, not ${actual}`);
}
