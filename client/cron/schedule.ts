/** One schedule on one instance: looks at the board, sleeps until there is something to do, and does it. */
import { cmp, type Condition } from '../api/txn.js';
import { pause } from '../api/pause.js';
import { Surroundings } from '../api/call-context.js';
import { withTimeout } from '../calls/with-timeout.js';
import { backoffMs } from '../core/backoff.js';
import { isQuorateError } from '../core/quorate-error.js';
import { randomId } from '../grant/random-id.js';
import { RangeMirror } from '../grant/range-mirror.js';
import { createDeferred } from '../lib/deferred.js';
import { type Attempt, boardOf, type CurrentSpec } from './board.js';
import { Calendar } from './calendar.js';
import { Claim, type ClaimParts } from './claim.js';
import type { CronPorts } from './cron-ports.js';
import { ruleSlots } from './crontab.js';
import { News } from './news.js';
import { perform } from './perform.js';
import { nextStep, type Step } from './plan.js';
import { isSame, register } from './registration.js';
import { slotsInForce } from './rule-change.js';
import type { ParseRule } from './rule-parser.js';
import type { CronJob } from './run.js';
import { ScheduleKeys } from './schedule-keys.js';
import type { Spec } from './spec.js';
import { TrustedTime } from './trusted-time.js';
import { othersTurnMs } from './turn.js';

export interface ScheduleParts {
  readonly ports: CronPorts;
  readonly name: string;
  readonly spec: Spec;
  readonly parse: ParseRule;
  readonly job: CronJob;
  readonly onClosed: () => void;
}

/** What the claims of a moment go by. */
interface Standing {
  readonly spec: CurrentSpec;
  readonly calendar: Calendar;
  readonly last: string;
  /** Everything up to here is decided. */
  readonly decided: number;
}

/** Wall clocks are set, and machines sleep: so often they are looked at. */
const LOOK_MS = 60_000;
/** How long the news of an own claim may take before it is looked at again. */
const CLAIM_NEWS_MS = 1_000;
/** Before what the cluster has refused is tried again. */
const REFUSED_MS = 1_000;
/** Of jobs: each is inside its schedule. */
const running = new Surroundings<Schedule>();

export class Schedule implements AsyncDisposable {
  readonly name: string;
  readonly #parts: ScheduleParts;
  readonly #keys: ScheduleKeys;
  readonly #time: TrustedTime;
  #mirror = new RangeMirror();
  readonly #news: News;
  readonly #closing = new AbortController();
  readonly #runs = new Set<Promise<void>>();
  readonly #work: Promise<unknown>;
  readonly #registration = createDeferred<void>();
  #rule: { readonly spec: CurrentSpec; readonly calendar: Calendar } | undefined;
  #isRegistered = false;
  /** The newest one of this instance. */
  #claim: string;
  #turn = { what: '', at: 0 };

  /** @internal */
  constructor(parts: ScheduleParts) {
    this.name = parts.name;
    this.#parts = parts;
    this.#keys = new ScheduleKeys(parts.name);
    this.#time = new TrustedTime(parts.ports);
    this.#news = new News(parts.ports.clock);
    this.#claim = randomId(parts.ports.random, 2);
    this.#work = Promise.all([this.#watch(), this.#follow()]);
  }

  /** When it runs next, on whichever instance. Undefined: never, or the cluster has not told yet. */
  get next(): Date | undefined {
    const { last } = boardOf(this.#mirror.keys, this.#keys);
    if (last === undefined || this.#rule === undefined) return undefined;
    const { calendar } = this.#rule;
    const next = calendar.next(last.slot);
    return next === undefined ? undefined : new Date(calendar.dueAt(next));
  }

  /** @internal Resolves once the cluster has heard of it, or when it is closed before. */
  get registered(): Promise<void> {
    return this.#registration.promise;
  }

  /**
   * Begins no more runs here; other instances go on. Resolves once the jobs that run here have ended, or after `timeout` ms; at once inside
   * of one, which would wait for itself. Safe to call again; never rejects.
   */
  async close({ timeout = Infinity }: { readonly timeout?: number } = {}): Promise<void> {
    this.#closing.abort();
    this.#parts.onClosed();
    this.#registration.resolve();
    if (running.present.includes(this)) return;
    const ended = Promise.allSettled([this.#work, ...this.#runs]);
    await withTimeout(this.#parts.ports.clock, { timeout }, ended).catch(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Until the schedule or its client is closed, whatever the cluster says meanwhile. */
  async #watch(): Promise<void> {
    const { watch } = this.#parts.ports;
    const { signal } = this.#closing;
    await this.#untilClosed(async () => {
      this.#mirror = new RangeMirror();
      for await (const batch of watch({ prefix: this.#keys.prefix }, { initial: true, signal })) {
        this.#mirror.apply(batch);
        this.#news.tell();
      }
      // Else the client is closed.
      if (!signal.aborted) void this.close();
    });
  }

  async #follow(): Promise<void> {
    const { signal } = this.#closing;
    await this.#untilClosed(async () => {
      const seen = this.#news.count;
      const waitMs = await this.#step(signal);
      await this.#news.after(seen, Math.min(Math.max(waitMs, 1), LOOK_MS), signal);
    });
  }

  /** A schedule goes on after every error: an operator may mend what is behind it. */
  async #untilClosed(work: () => Promise<void>): Promise<void> {
    const { clock, random } = this.#parts.ports;
    const { signal } = this.#closing;
    for (let failures = 0; !signal.aborted; ) {
      try {
        await work();
        failures = 0;
      } catch (error) {
        if (signal.aborted || isQuorateError(error, 'CLOSED')) return;
        failures += 1;
        this.#warn('cannot go on, and tries again', error);
        const pauseMs = Math.min(REFUSED_MS * 2 ** failures, LOOK_MS) + backoffMs(failures, random);
        await pause(clock, pauseMs, signal).catch(() => undefined);
      }
    }
  }

  /** Does what there is to do now. Answers after how many milliseconds there may be more. */
  async #step(signal: AbortSignal): Promise<number> {
    const { ports, spec: own } = this.#parts;
    if (!this.#mirror.isKnown) return LOOK_MS;
    const { spec, last, asked, retries } = boardOf(this.#mirror.keys, this.#keys);
    if (!this.#isRegistered || spec === undefined || last === undefined) {
      const registration = {
        spec: own,
        claim: this.#claim,
        now: () => ports.memberTime() ?? ports.clock.wallTime(),
        parse: this.#parts.parse,
      };
      await register(ports, this.#keys, registration, signal);
      this.#isRegistered = true;
      this.#registration.resolve();
      return spec === undefined || last === undefined ? CLAIM_NEWS_MS : 0;
    }
    const calendar = this.#calendar(spec).withAsked(asked);
    const now = this.#time.now();
    const step = nextStep({ calendar, decided: last.slot, retries, now });
    if (step.kind === 'wait') return step.until - now;
    const turnMs = last.claim === this.#claim ? 0 : this.#turnMs(step.attempts);
    if (turnMs > 0) return turnMs;
    await this.#take(step, { spec, calendar, last: last.text, decided: last.slot });
    return CLAIM_NEWS_MS;
  }

  /** Of the rule that is in force. */
  #calendar(spec: CurrentSpec): Calendar {
    if (this.#rule?.spec.revision === spec.revision) return this.#rule.calendar;
    const { spec: own, ports, name } = this.#parts;
    if (!isSame(spec, own)) {
      const rule = `${JSON.stringify(spec.rule)} in ${spec.timezone}`;
      ports.logger.warn(`schedule ${JSON.stringify(name)} follows the registration of another instance: ${rule}`, spec);
    }
    const calendar = new Calendar(name, spec, slotsInForce(ruleSlots(spec, this.#parts.parse), spec));
    this.#rule = { spec, calendar };
    return calendar;
  }

  /** How long to let others go first. */
  #turnMs(attempts: readonly Attempt[]): number {
    const { clock, random } = this.#parts.ports;
    const what = JSON.stringify(attempts);
    if (this.#turn.what !== what) {
      this.#turn = { what, at: clock.now() + othersTurnMs(random) };
    }
    return this.#turn.at - clock.now();
  }

  /** Resolves once it is known whose the slots are; their jobs go on. */
  async #take(step: Exclude<Step, { kind: 'wait' }>, { spec, calendar, last, decided }: Standing): Promise<void> {
    const { ports, name } = this.#parts;
    const job: CronJob = (run) => running.run(this, () => this.#parts.job(run));
    const [first, ...others] = step.attempts;
    if (first === undefined) return;
    // What is tried again may be followed by runs that were left out for it.
    const slot = Math.max(decided, (others.at(-1) ?? first).slot);
    const claim: ClaimParts = {
      ports,
      keys: this.#keys,
      attempts: [first, ...others],
      slot,
      conditions: [cmp(this.#keys.spec).modRevision.equals(spec.revision), ...this.#overIn(step)],
      after: step.kind === 'retry' ? last : undefined,
      next: calendar.next(slot),
    };
    const { signal } = this.#closing;
    if (step.kind === 'miss') return new Claim(claim).miss(signal);
    const now = (): number => this.#time.now();
    const isInTime = (one: Attempt): boolean => calendar.isInTime(one.slot, now(), one.attempt > 1 ? slot : undefined);
    await new Promise<void>((resolve, reject) => {
      let isDecided = false;
      const onDecided = (id: string | undefined): void => {
        isDecided = true;
        this.#claim = id ?? this.#claim;
        resolve();
      };
      const onFailed = (error: unknown): void => {
        if (!isDecided) reject(error);
        else if (!signal.aborted) this.#warn('could not run', error);
      };
      const run = perform({ ...claim, name, policy: spec, now, isInTime, job, signal, onDecided })
        .catch(onFailed)
        .finally(() => this.#runs.delete(run));
      this.#runs.add(run);
    });
  }

  /** Nobody runs the slots any more, and nobody has noted an end since. */
  #overIn(step: Step): readonly Condition[] {
    if (step.kind !== 'retry') return [];
    return step.attempts.flatMap(({ slot, noted }) => [
      cmp(this.#keys.liveAt(slot)).absent(),
      cmp(this.#keys.runAt(slot)).modRevision.equals(noted),
    ]);
  }

  #warn(what: string, error: unknown): void {
    this.#parts.ports.logger.warn(`schedule ${JSON.stringify(this.name)} ${what}: ${String(error)}`, error);
  }
}
