/**
 * Reports failed and stalled callbacks to the cluster, for `quoratectl doctor` and the alerts. A report is only a
 * diagnosis, so neither work nor `close` waits for it. Healthy work reports only its returned terms. They have their own
 * queue and requests, so that they neither displace nor delay a failure.
 */
import type { WorkOutcome } from '../../../proto/gen/quorate/v1/report.ts';
import { shortClientName } from '../../../common/client-name.ts';
import {
  OUTCOME_NAME_BYTES_MAX,
  OUTCOME_TEXT_LENGTH_MAX,
  type OutcomeKind,
  OUTCOMES_MAX,
} from '../../../common/work-outcomes.ts';
import { UINT32_MAX } from '../../core/numbers.ts';
import { messageOf } from '../../core/quorate-error.ts';
import { BoundedMap } from '../../lib/bounded-map.ts';
import type { Timer } from '../../lib/clock.ts';
import { ReportSender, type ReportSenderDeps } from './report-sender.ts';

export interface WorkReportsDeps extends ReportSenderDeps {
  readonly instance: string;
  readonly namespace: Buffer | undefined;
  /** Returns false for etcd, and in an application's test, which a report could disturb. */
  readonly isEnabled: () => boolean;
}

/** `WorkOutcome` in report.proto describes the kinds and their fields. */
export interface CallbackReport {
  readonly kind: OutcomeKind;
  /** The full name of a lock, or a name in the client's namespace, such as `queue/mail`. */
  readonly name: Buffer | string;
  readonly token: number;
  readonly partition?: number;
  readonly item?: string;
  readonly count?: number;
  readonly durationMs?: number;
  readonly delayMs?: number;
  readonly error?: unknown;
}

/** The default interval at which a lasting condition is reported again. */
const REPEAT_MS = 60_000;
/** The most unsent outcomes in all, and of one kind and name, so that one failing recipe cannot displace the others. */
export const UNSENT_MAX = { total: 2_048, perName: 1_024 } as const;

/**
 * Detects the fake timers of Jest, Vitest and Sinon. After a unary call, grpc-js keeps a timer on the global `setTimeout`
 * that sets itself again, so `runAllTimers` would never end.
 */
export function hasFakeTimers(): boolean {
  return 'clock' in globalThis.setTimeout || '_isMockFunction' in globalThis.setTimeout;
}

export class WorkReports {
  readonly #deps: WorkReportsDeps;
  /** The unsent outcomes except returned terms: by kind and name, and then by partition and token. */
  readonly #unsent = new Map<string, Map<string, WorkOutcome>>();
  #unsentCount = 0;
  readonly #sender: ReportSender;
  /** The newest unsent returned term of each election. */
  readonly #returned = new BoundedMap<string, WorkOutcome>(OUTCOMES_MAX);
  readonly #returnedSender: ReportSender;
  /** The elections for which this client has sent a failed term, and no returned one since. */
  readonly #failedElections = new BoundedMap<string, true>(OUTCOMES_MAX);

  constructor(deps: WorkReportsDeps) {
    this.#deps = deps;
    this.#sender = new ReportSender(deps, { size: () => this.#unsentCount, take: () => this.#takeOldest() });
    this.#returnedSender = new ReportSender(deps, {
      size: () => this.#returned.size,
      take: () => this.#takeReturned(),
    });
  }

  add(outcome: CallbackReport): void {
    const { closed, isEnabled } = this.#deps;
    if (closed.aborted || !isEnabled()) return;
    const wire = this.#toWire(outcome);
    if (wire.name.length > OUTCOME_NAME_BYTES_MAX) return;
    if (outcome.kind === 'term-returned') this.#addReturned(wire);
    else this.#addOther(wire);
  }

  /** Reports `outcome` after each interval until the timer is canceled, because a restarted member knows no earlier report. */
  repeat(outcome: CallbackReport, intervalMs = REPEAT_MS): Timer | undefined {
    const { clock, closed, isEnabled } = this.#deps;
    if (!isEnabled()) return undefined;
    const report = (): void => {
      this.add(outcome);
      if (!closed.aborted) timer = clock.setTimer(report, intervalMs, { unref: true });
    };
    let timer = clock.setTimer(report, intervalMs, { unref: true });
    return { cancel: () => timer.cancel() };
  }

  #toWire({
    kind,
    name,
    token,
    partition = 0,
    item,
    count = 0,
    durationMs = 0,
    delayMs,
    error = '',
  }: CallbackReport): WorkOutcome {
    const { namespace = Buffer.alloc(0), instance } = this.#deps;
    return {
      kind,
      name: typeof name === 'string' ? Buffer.concat([namespace, Buffer.from(name)]) : name,
      partition,
      item,
      token: BigInt(token),
      count: Math.min(count, UINT32_MAX),
      durationMs: Math.min(Math.round(durationMs), UINT32_MAX),
      delayMs: delayMs && Math.min(Math.round(delayMs), UINT32_MAX),
      error: messageOf(error).slice(0, OUTCOME_TEXT_LENGTH_MAX),
      client: shortClientName(instance),
    };
  }

  #addOther(wire: WorkOutcome): void {
    const groupId = `${wire.kind} ${nameOf(wire)}`;
    const group = this.#unsent.get(groupId) ?? new Map<string, WorkOutcome>();
    const id = `${wire.item ?? wire.partition} ${wire.token}`;
    if (!group.has(id)) {
      if (this.#unsentCount >= UNSENT_MAX.total || group.size >= UNSENT_MAX.perName) return;
      this.#unsentCount += 1;
    }
    // The longest failed run decides when the work counts as recovered.
    group.set(id, { ...wire, durationMs: Math.max(wire.durationMs, group.get(id)?.durationMs ?? 0) });
    this.#unsent.set(groupId, group);
    this.#sender.schedule();
  }

  /** A process often exits after its term has returned, and the report may end a finding. */
  #addReturned(wire: WorkOutcome): void {
    const name = nameOf(wire);
    this.#dropFailuresBefore(wire);
    this.#returned.set(name, wire);
    const isRecovery = this.#failedElections.delete(name);
    if (isRecovery || this.#returned.size === OUTCOMES_MAX) this.#returnedSender.sendNow();
    else this.#returnedSender.sendSoon();
  }

  /** A member ignores the returned term of a healthy election, so earlier failures must not arrive after it. */
  #dropFailuresBefore(returned: WorkOutcome): void {
    const groupId = `term-failed ${nameOf(returned)}`;
    const group = this.#unsent.get(groupId);
    if (group === undefined) return;
    for (const [id, { token }] of group) {
      if (token > returned.token) continue;
      group.delete(id);
      this.#unsentCount -= 1;
    }
    if (group.size === 0) this.#unsent.delete(groupId);
  }

  #takeReturned(): WorkOutcome[] {
    const outcomes = [...this.#returned.values()];
    this.#returned.clear();
    return outcomes;
  }

  /** Takes the oldest outcomes of each kind and name in turn. */
  #takeOldest(): WorkOutcome[] {
    const outcomes: WorkOutcome[] = [];
    // A group that is set again goes to the end of the map, where this loop visits it again.
    for (const [groupId, group] of this.#unsent) {
      const [oldest] = group;
      if (oldest === undefined || outcomes.length === OUTCOMES_MAX) break;
      const [id, outcome] = oldest;
      outcomes.push(outcome);
      group.delete(id);
      this.#unsent.delete(groupId);
      if (group.size > 0) this.#unsent.set(groupId, group);
    }
    this.#unsentCount -= outcomes.length;
    const elections = outcomes.filter(({ kind }) => kind === 'term-failed').map(nameOf);
    for (const name of elections) this.#failedElections.set(name, true);
    // A failure that overtook a returned term would extend the series which that term has ended.
    if (elections.some((name) => this.#returned.has(name))) this.#returnedSender.sendNow();
    return outcomes;
  }
}

function nameOf({ name }: WorkOutcome): string {
  return Buffer.from(name).toString('latin1');
}
