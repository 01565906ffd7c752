/**
 * Sends calls through SDK clients and records them in the common history format. Outcomes are recorded exactly as the
 * SDK reports them, and are checked against the log and other clients' reads at the end of the run.
 */
import type { Client } from '../../../../client/client.ts';
import { isQuorateError, type QuorateError } from '../../../../client/core/quorate-error.ts';
import type { Consistency } from '../../../../client/wire/request.ts';
import { putsOf } from '../../checkers/operation-facts.ts';
import type { Call, Operation, Outcome } from '../../checkers/operation.ts';
import type { WorkloadDeps } from '../world/workload-deps.ts';
import { describeCall, describeOutcome } from './describe-call.ts';
import type { Findings } from './findings.ts';
import { isRead } from './outcome-codes.ts';
import { callSdk, type SdkAnswer } from './sdk-call.ts';
import type { Sightings } from './sightings.ts';
import type { Tally } from './tally.ts';
import { OutcomeChecker } from './outcome-checker.ts';

/** One SDK client instance, from its connection to its end. */
export interface SdkInstance {
  readonly name: string;
  readonly client: Client;
  /** The highest revision in any response to this client. */
  seenRevision: number;
  isOver: boolean;
}

/** The consistency levels that simulated clients read with. */
export type SdkConsistency = Extract<Consistency, string>;

export interface SdkCallRequest {
  readonly instance: SdkInstance;
  readonly client: number;
  readonly call: Call;
  readonly consistency: SdkConsistency;
  readonly timeoutMs: number;
  readonly canceledAfterMs?: number | undefined;
}

export interface SdkCallerArgs {
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly tally: Tally;
  readonly sightings: Sightings;
  readonly onAnswer: (operation: Operation) => void;
}

interface Open {
  readonly request: SdkCallRequest;
  readonly startMs: number;
  readonly floor: number;
  readonly seenBefore: number;
  readonly done: PromiseWithResolvers<Operation>;
}

/** The error codes that the SDK may return for a valid call. */
const EXPECTED_CODES: ReadonlySet<string> = new Set([
  'DEADLINE_EXCEEDED',
  'CANCELED',
  'SESSION_EXPIRED',
  'REPLY_TOO_OLD',
  'COMPACTED',
]);

export class SdkCaller {
  /** The operations in order of completion. */
  readonly history: Operation[] = [];
  readonly reported = new OutcomeChecker();
  readonly #args: SdkCallerArgs;
  readonly #open = new Set<Open>();
  #idle = Promise.withResolvers<void>();

  constructor(args: SdkCallerArgs) {
    this.#args = args;
  }

  async untilIdle(): Promise<void> {
    while (this.#open.size > 0) await this.#idle.promise;
  }

  send(request: SdkCallRequest): Promise<Operation> {
    const { deps, tally } = this.#args;
    const { instance, client, call, consistency, timeoutMs, canceledAfterMs } = request;
    deps.trace(`c${client} of ${instance.name} ${describeCall(call)} ${JSON.stringify(consistency)}`);
    const controller = canceledAfterMs === undefined ? undefined : new AbortController();
    if (canceledAfterMs !== undefined) {
      deps.clock.setTimer(() => controller?.abort(), canceledAfterMs);
      tally.add('sdk calls canceled');
    }
    const open: Open = {
      request,
      startMs: deps.clock.now(),
      floor: deps.answers.floor,
      seenBefore: instance.seenRevision,
      done: Promise.withResolvers(),
    };
    this.#open.add(open);
    callSdk(instance.client, call, { consistency, timeout: timeoutMs, signal: controller?.signal }).then(
      (answer) => this.#answered(open, answer),
      (error: unknown) => this.#rejected(open, error),
    );
    return open.done.promise;
  }

  /** Records all pending calls of a crashed process as indeterminate. */
  died(instance: SdkInstance): void {
    for (const open of [...this.#open]) {
      if (open.request.instance !== instance) continue;
      this.#recordOutcome(open, 'unknown', 'DIED');
      this.#settle(open, { kind: 'unknown', code: 'DIED' });
    }
  }

  #answered(open: Open, { revision, answer }: SdkAnswer): void {
    if (!this.#open.has(open)) return;
    const { instance, call, consistency } = open.request;
    const isFresh = call.kind !== 'range' || consistency === 'linearizable';
    this.#args.deps.answers.answered(0n, `${instance.name}'s ${call.kind}`, revision, isFresh ? open.floor : undefined);
    if (consistency === 'session' && revision < open.seenBefore) {
      this.#report(open, 'session-read', `revision ${revision}, after ${open.seenBefore} was seen`);
    }
    instance.seenRevision = Math.max(instance.seenRevision, revision);
    this.#recordOutcome(open, 'applied', 'OK');
    this.#settle(open, { kind: 'ok', revision, answer });
  }

  #rejected(open: Open, error: unknown): void {
    if (!this.#open.has(open)) return;
    if (!isQuorateError(error)) {
      this.#report(open, 'sdk', `rejected with ${error instanceof Error ? (error.stack ?? '') : String(error)}`);
      this.#settle(open, { kind: 'unknown', code: 'NO_QUORATE_ERROR' });
      return;
    }
    const complaint = complaintAbout(error, open.request);
    if (complaint !== undefined) this.#report(open, 'sdk', complaint);
    this.#recordOutcome(open, error.outcome, error.code);
    const isOver = error.outcome === 'notApplied';
    this.#settle(open, { kind: isOver ? 'failed' : 'unknown', code: error.code });
  }

  #recordOutcome({ request }: Open, outcome: QuorateError['outcome'], code: string): void {
    const { instance, client, call } = request;
    if (!isRead(call)) this.reported.add(`c${client} of ${instance.name}`, call, outcome, code);
  }

  #settle(open: Open, outcome: Outcome): void {
    const { deps, sightings, onAnswer, tally } = this.#args;
    const { instance, client, call, consistency } = open.request;
    this.#open.delete(open);
    const { startMs } = open;
    const operation = { client, member: instance.name, call, outcome, startMs, endMs: deps.clock.now() };
    deps.trace(`c${client} of ${instance.name} ${describeOutcome(outcome)}`);
    this.history.push(operation);
    tally.add(`sdk ${call.kind === 'range' ? `${consistency} read` : call.kind} ${outcome.kind}`);
    if (outcome.kind !== 'ok') tally.add(`sdk code ${outcome.code}`);
    sightings.learn(call, outcome);
    if (outcome.kind === 'ok') onAnswer(operation);
    open.done.resolve(operation);
    if (this.#open.size > 0) return;
    this.#idle.resolve();
    this.#idle = Promise.withResolvers();
  }

  #report({ request: { instance, client, call } }: Open, checker: string, complaint: string): void {
    this.#args.findings.add(checker, `c${client} of ${instance.name} ${describeCall(call)}: ${complaint}`);
  }
}

function complaintAbout(
  { code, outcome, message }: QuorateError,
  { instance, call }: SdkCallRequest,
): string | undefined {
  const isFull = code === 'NO_SPACE' && putsOf(call).length > 0;
  // An earlier try was rejected for lack of space, and that response was lost.
  const isSettled = code === 'SEQUENCE_SETTLED' && outcome === 'notApplied' && !isRead(call);
  const isValid = EXPECTED_CODES.has(code) || isFull || isSettled || (code === 'CLOSED' && instance.isOver);
  if (!isValid) return `rejected with ${message}`;
  return isRead(call) && outcome !== 'notApplied' ? `a read reported the outcome ${outcome}` : undefined;
}
