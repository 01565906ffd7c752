/**
 * Reports failed and stalled callbacks to the cluster, for `quoratectl doctor` and the alerts. A report is only a
 * diagnosis, so neither work nor `close` waits for it, and a failed request is neither logged nor repeated.
 */
import type { WorkOutcome } from '@quorate/proto/quorate/v1/report.js';
import { shortClientName } from '#common/client-name.js';
import {
  OUTCOME_NAME_BYTES_MAX,
  OUTCOME_TEXT_LENGTH_MAX,
  type OutcomeKind,
  OUTCOMES_MAX,
} from '#common/work-outcomes.js';
import type { AdminRpc } from '../../admin/rpc.js';
import type { ClientState } from '../../calls/caller.js';
import { UINT32_MAX } from '../../core/numbers.js';
import { isQuorateError, messageOf } from '../../core/quorate-error.js';
import type { Clock, Timer } from '../../lib/clock.js';
import { onAbort } from '../../lib/on-abort.js';
import { REPORT_SERVICE } from '../../wire/report-wire.js';

export interface WorkReportsDeps {
  readonly rpc: Pick<AdminRpc, 'write'>;
  readonly clock: Pick<Clock, 'setTimer' | 'defer'>;
  readonly instance: string;
  readonly namespace: Buffer | undefined;
  readonly closed: AbortSignal;
  readonly state: () => ClientState;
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

/** The minimum time between two requests of a client, and the timeout of a request. */
export const REPORT_INTERVAL_MS = 3_000;
/** The most requests per interval that report a returned term at once, because its process often exits next. */
export const EARLY_REQUESTS_MAX = 4;
/** The interval at which a lasting condition is reported again. */
const REPEAT_MS = 60_000;
/** The pause after a member of an older release has rejected a request. */
const UNSUPPORTED_PAUSE_MS = 60_000;
/** The pause between the requests of a backlog, which stays below the rate at which a member forwards outcomes. */
export const BACKLOG_INTERVAL_MS = 1_000;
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
  /** The unsent outcomes by kind and name, and then by partition and token. */
  readonly #unsent = new Map<string, Map<string, WorkOutcome>>();
  #unsentCount = 0;
  /** True while a request, or the pause after it, is in progress. */
  #isBusy = false;
  #earlyRequestsLeft = EARLY_REQUESTS_MAX;

  constructor(deps: WorkReportsDeps) {
    this.#deps = deps;
  }

  /** Sends the first outcomes in this tick, because a process often exits after an error. Later ones share a request. */
  add(outcome: CallbackReport): void {
    const { closed, isEnabled } = this.#deps;
    if (closed.aborted || !isEnabled()) return;
    const wire = this.#toWire(outcome);
    if (wire.name.length > OUTCOME_NAME_BYTES_MAX) return;
    const groupId = `${wire.kind} ${Buffer.from(wire.name).toString('latin1')}`;
    const group = this.#unsent.get(groupId) ?? new Map<string, WorkOutcome>();
    const id = `${wire.item ?? wire.partition} ${wire.token}`;
    if (!group.has(id)) {
      if (this.#unsentCount >= UNSENT_MAX.total || group.size >= UNSENT_MAX.perName) return;
      this.#unsentCount += 1;
    }
    // The longest failed run decides when the work counts as recovered.
    group.set(id, { ...wire, durationMs: Math.max(wire.durationMs, group.get(id)?.durationMs ?? 0) });
    this.#unsent.set(groupId, group);
    if (!this.#isBusy) {
      this.#isBusy = true;
      this.#deps.clock.defer(() => this.#send());
    } else if (outcome.kind === 'term-returned') this.#sendEarly();
  }

  /** Reports `outcome` once a minute until the timer is canceled, because a restarted member knows no earlier report. */
  repeat(outcome: CallbackReport): Timer | undefined {
    const { clock, closed, isEnabled } = this.#deps;
    if (!isEnabled()) return undefined;
    const report = (): void => {
      this.add(outcome);
      if (!closed.aborted) timer = clock.setTimer(report, REPEAT_MS, { unref: true });
    };
    let timer = clock.setTimer(report, REPEAT_MS, { unref: true });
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

  #send(): void {
    const { state, closed } = this.#deps;
    this.#earlyRequestsLeft = EARLY_REQUESTS_MAX;
    this.#isBusy = this.#unsentCount > 0 && !closed.aborted;
    if (!this.#isBusy) return;
    // During an outage, the request would only add to the attempts to reconnect.
    if (state() !== 'connected') return this.#pause(REPORT_INTERVAL_MS);
    const hasBacklog = this.#unsentCount > OUTCOMES_MAX;
    this.#request().then(
      () => this.#pause(hasBacklog ? BACKLOG_INTERVAL_MS : REPORT_INTERVAL_MS),
      (error: unknown) => {
        this.#earlyRequestsLeft = 0;
        this.#pause(isQuorateError(error, 'UNIMPLEMENTED') ? UNSUPPORTED_PAUSE_MS : REPORT_INTERVAL_MS);
      },
    );
  }

  #sendEarly(): void {
    if (this.#earlyRequestsLeft === 0 || this.#deps.state() !== 'connected') return;
    this.#earlyRequestsLeft -= 1;
    this.#request().catch(() => undefined);
  }

  /** Sends the oldest outcomes of each kind and name in turn. */
  #request(): Promise<unknown> {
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
    return this.#deps.rpc.write(REPORT_SERVICE, 'report', { outcomes }, { timeout: REPORT_INTERVAL_MS });
  }

  #pause(ms: number): void {
    const { clock, closed } = this.#deps;
    if (closed.aborted) return;
    const timer = clock.setTimer(() => {
      forget();
      this.#send();
    }, ms);
    const forget = onAbort(closed, () => timer.cancel());
  }
}
