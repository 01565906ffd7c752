/** The schedules of a cluster, and those that this client runs. */
import { cmp, del, get, put } from '../api/txn.js';
import type { CallOptions } from '../calls/caller.js';
import { withTimeout } from '../calls/with-timeout.js';
import { deadlineAfter } from '../core/numbers.js';
import { unknownOptionsWarning } from '../core/option-names.js';
import { QuorateError } from '../core/quorate-error.js';
import type { RangeResult } from '../wire/kv-responses.js';
import { boardOf, newestRuns } from './board.js';
import { ClusterCron } from './cluster-cron.js';
import type { CronPorts } from './cron-ports.js';
import { dayFieldsWarning, portableRule } from './crontab.js';
import { DELETES_MAX, recordRanges, scheduleExists } from './ownership.js';
import { lastFrom, type RunState } from './records.js';
import { loadParser } from './rule-parser.js';
import type { CronJob } from './run.js';
import { Schedule } from './schedule.js';
import { afterFolderOf, checkName, END, ROOT, ScheduleKeys, scheduleOf, slotText } from './schedule-keys.js';
import { CRON_OPTIONS, type CronOptions, type Spec, specFrom } from './spec.js';
import { timezoneWarning } from './zone.js';

export interface PastRun {
  readonly scheduledAt: Date;
  /** `lost`: the instance died, or the cluster did not hear of the end. */
  readonly state: RunState | 'lost';
  readonly attempt: number;
  /** The instance: the `name` of its client, or its host and process. */
  readonly by: string;
  /** Of the job; undefined: it has not begun, or has not ended. */
  readonly startedAt: Date | undefined;
  readonly endedAt: Date | undefined;
  /** How late it began. */
  readonly lateMs: number | undefined;
  readonly token: number | undefined;
  /** Its first line. */
  readonly error: string | undefined;
}

export interface ScheduleInfo {
  readonly name: string;
  /** Undefined: it is run by `node-cron`, which keeps its rules to itself. */
  readonly rule: string | undefined;
  readonly timezone: string | undefined;
  /** The next slot. One that has passed is overdue: no instance is there. */
  readonly next: Date | undefined;
  readonly lastRun: PastRun | undefined;
  /** Of the runs that are kept, how many have failed or were lost. */
  readonly failures: number;
}

interface Closable {
  /** Of one that tells the cluster its rule. */
  readonly registered?: Promise<void>;
  close(options: { readonly timeout: number }): Promise<void>;
}

export class Schedules {
  readonly #ports: CronPorts;
  /** What runs in this process, by name. */
  readonly #open = new Map<string, Closable>();
  #isClosed = false;

  /** @internal */
  constructor(ports: CronPorts) {
    this.#ports = ports;
  }

  /** Every schedule of the cluster, by name. */
  async list(options: CallOptions = {}): Promise<readonly ScheduleInfo[]> {
    const { kv } = this.#ports;
    const infos: ScheduleInfo[] = [];
    // From the first key of one schedule to that of the next one: histories are long.
    for (let start: string | Uint8Array = ROOT; ; ) {
      const { entries }: RangeResult = await kv.list({ start, end: END }, { ...options, limit: 1, keysOnly: true });
      const [first] = entries;
      if (first === undefined) return infos;
      const name = scheduleOf(first.key);
      start = afterFolderOf(first.keyBytes);
      const isFolder = name !== undefined && first.key.startsWith(new ScheduleKeys(name).prefix);
      const info = isFolder ? await this.#info(name, options) : undefined;
      if (info !== undefined) infos.push(info);
    }
  }

  /** What became of its slots, the newest first. */
  async history(name: string, options: CallOptions = {}): Promise<readonly PastRun[]> {
    checkName(name);
    const keys = new ScheduleKeys(name);
    const { entries } = await this.#ports.kv.list({ prefix: keys.prefix }, options);
    return pastRuns(new Map(entries.map((kv) => [kv.key, kv])), keys);
  }

  /**
   * Has one of the instances run it now, beside its rule. Resolves with the time under which the history will tell of it, and does not
   * wait for the run. Asked again before it has begun, it runs once. Rejects with KEY_NOT_FOUND where no rule is known.
   */
  async trigger(name: string, options: CallOptions = {}): Promise<Date> {
    checkName(name);
    const { txn, memberTime, clock, timeoutMs } = this.#ports;
    const { signal, timeout = timeoutMs } = options;
    const deadlineAt = deadlineAfter(clock.now(), timeout);
    const left = (): CallOptions => ({ signal, timeout: Math.max(1, deadlineAt - clock.now()) });
    const keys = new ScheduleKeys(name);
    let own = this.#open.get(name)?.registered;
    for (;;) {
      const { results } = await txn().then(get(keys.spec), get(keys.last)).commit(left());
      const [spec, last] = results;
      const decided = lastFrom(last?.text() ?? '')?.slot;
      if (!spec || !last || decided === undefined || !scheduleExists(spec, last)) {
        if (own !== undefined) {
          // It may just have been made: `cron` does not wait for the cluster.
          await withTimeout(clock, left(), own, 'the cluster has not heard of the schedule yet');
          own = undefined;
          continue;
        }
        const detail = `no instance of client.cron has registered a schedule ${JSON.stringify(name)}`;
        throw new QuorateError('KEY_NOT_FOUND', { detail });
      }
      const slot = Math.max(Math.floor(memberTime() ?? clock.wallTime()), decided + 1);
      const asking = txn()
        .if(cmp(keys.last).modRevision.equals(last.modRevision))
        .then(put(keys.asked, slotText(slot)));
      if ((await asking.commit(left())).ok) return new Date(slot);
    }
  }

  /** Deletes a schedule and its history, and no other key under its prefix. Instances that still run it register it again. */
  async remove(name: string, options: CallOptions = {}): Promise<void> {
    checkName(name);
    const { kv, txn } = this.#ports;
    const keys = new ScheduleKeys(name);
    const { entries } = await kv.list({ prefix: keys.prefix }, options);
    const deletes = recordRanges(entries, keys).map((range) => del(range));
    for (let from = 0; from < deletes.length; from += DELETES_MAX) {
      await txn()
        .then(...deletes.slice(from, from + DELETES_MAX))
        .commit(options);
    }
  }

  /** @internal */
  async start(name: string, options: CronOptions, job: CronJob): Promise<Schedule> {
    checkName(name);
    const given = specFrom(options);
    if (typeof job !== 'function') throw new QuorateError('INVALID_ARGUMENT', { detail: 'a schedule needs a job' });
    const parse = await loadParser();
    const spec = specFrom({ ...given, rule: portableRule(given.rule, parse) });
    this.#warn(name, timezoneWarning(spec.timezone));
    if (options.dayFields === undefined) this.#warn(name, dayFieldsWarning(spec.rule));
    const unread = unknownOptionsWarning('client.cron', options, CRON_OPTIONS);
    if (unread !== undefined) this.#ports.logger.warn(unread);
    return this.#admit(name, (onClosed) => new Schedule({ ports: this.#ports, name, spec, parse, job, onClosed }));
  }

  /** @internal */
  coordinate(name: string, policy: Spec): ClusterCron {
    checkName(name);
    this.#warn(name, timezoneWarning(policy.timezone));
    return this.#admit(name, (onClosed) => new ClusterCron(this.#ports, name, policy, onClosed));
  }

  /** @internal Lets the jobs of this client end, for at most `timeout` ms. */
  async close(timeout: number): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#open.values()].map((schedule) => schedule.close({ timeout })));
  }

  #warn(name: string, warning: string | undefined): void {
    if (warning !== undefined) this.#ports.logger.warn(`schedule ${JSON.stringify(name)}: ${warning}`);
  }

  /** Two of one name would each take the other one's runs for its own. */
  #admit<Item extends Closable>(name: string, make: (onClosed: () => void) => Item): Item {
    if (this.#isClosed) throw new QuorateError('CLOSED');
    if (!this.#ports.isExactlyOnce) {
      throw new QuorateError('UNSUPPORTED', {
        detail: 'schedules need members of Quorate: those of etcd keep no grants',
      });
    }
    if (this.#open.has(name)) {
      const detail = `this client runs the schedule ${JSON.stringify(name)} already: close that one first`;
      throw new QuorateError('INVALID_ARGUMENT', { detail });
    }
    const item = make(() => {
      if (this.#open.get(name) === item) this.#open.delete(name);
    });
    this.#open.set(name, item);
    return item;
  }

  /** Undefined: the keys below that name are no schedule's. */
  async #info(name: string, options: CallOptions): Promise<ScheduleInfo | undefined> {
    const keys = new ScheduleKeys(name);
    const { entries } = await this.#ports.kv.list({ prefix: keys.prefix }, options);
    const byKey = new Map(entries.map((kv) => [kv.key, kv]));
    const { spec, last } = boardOf(byKey, keys);
    if (!scheduleExists(byKey.get(keys.spec), byKey.get(keys.last))) return undefined;
    const runs = pastRuns(byKey, keys);
    return {
      name,
      rule: spec?.rule,
      timezone: spec?.timezone,
      next: last?.next === undefined ? undefined : new Date(last.next),
      lastRun: runs[0],
      failures: runs.filter(({ state }) => state === 'failed' || state === 'lost').length,
    };
  }
}

function pastRuns(byKey: Parameters<typeof newestRuns>[0], keys: ScheduleKeys): readonly PastRun[] {
  return newestRuns(byKey, keys).map(({ slot, run }) => ({
    scheduledAt: new Date(slot),
    state: run.state === 'running' && !byKey.has(keys.liveAt(slot)) ? 'lost' : run.state,
    attempt: run.attempt,
    by: run.by,
    startedAt: run.startedAt === undefined ? undefined : new Date(run.startedAt),
    endedAt: run.endedAt === undefined ? undefined : new Date(run.endedAt),
    lateMs: run.startedAt === undefined ? undefined : Math.max(0, run.startedAt - slot),
    token: run.token,
    error: run.error,
  }));
}
