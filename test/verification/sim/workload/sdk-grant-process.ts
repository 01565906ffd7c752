/** One simulated process that acquires grants through the SDK, and the checks that its workers share. */
import type { Client } from '../../../../client/client.ts';
import { isLockLost } from '../../../../client/core/lock-loss.ts';
import { isQuorateError } from '../../../../client/core/quorate-error.ts';
import type { HeldGrant, Holding, SdkProcess, WorkloadDeps } from '../world/workload-deps.ts';
import type { Findings } from './findings.ts';
import type { SdkGrantMix } from './sdk-grant-mix.ts';
import type { GuardedWriteChecker } from './guarded-write-checker.ts';
import type { Tally } from './tally.ts';
import type { Values } from './values.ts';

/** The dependencies that all SDK grant processes of a run share. */
export interface SdkGrantArgs {
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly tally: Tally;
  readonly reported: GuardedWriteChecker;
  readonly values: Values;
  readonly mix: SdkGrantMix;
  /** Whether holders often release their grant in their last transaction. */
  readonly hasReleaseOps: boolean;
  /** Whether each acquire reads the key that its holders write. */
  readonly hasGrantReads: boolean;
  readonly hasExpiringLocks: boolean;
  /** Allocates a client ID for the history. Calls with the same ID must not overlap. */
  readonly nextClient: () => number;
  /** Recent grants, newest last, from which the `force` action picks. */
  readonly known: { readonly name: string; readonly token: number }[];
}

export interface SdkHolding extends Holding {
  /** The latest time, on the process's clock, until which the grant has claimed to be valid. */
  goodUntilMs: number;
}

/** The error codes that the SDK may return for any grant call. */
const EXPECTED_CODES: ReadonlySet<string> = new Set([
  'DEADLINE_EXCEEDED',
  'CANCELED',
  'SESSION_EXPIRED',
  'GRANT_LOST',
  'LEASE_LOST',
  'LEASE_AT_RISK',
]);

const KNOWN_MAX = 12;

export class SdkGrantProcess {
  readonly args: SdkGrantArgs;
  readonly client: Client;
  readonly process: SdkProcess;
  /** For each name, the highest exclusive token that this process was granted. */
  readonly #tokens = new Map<string, number>();
  readonly #ended = new AbortController();
  /** True once the process is closing or has crashed. */
  isOver = false;
  /** How often the process has been paused. */
  pauses = 0;

  constructor(args: SdkGrantArgs, client: Client, process: SdkProcess) {
    this.args = args;
    this.client = client;
    this.process = process;
    process.onResumed(() => {
      this.pauses += 1;
      args.deps.held.resumed(process.name);
    });
  }

  /** Aborted when the workload stops, which also ends the observers. */
  get quieted(): AbortSignal {
    return this.#ended.signal;
  }

  /** Stops the workload. A paused process sees this when it resumes. */
  quiet(): void {
    this.process.clock.defer(() => this.#ended.abort());
  }

  end(): void {
    this.isOver = true;
    this.args.deps.held.processEnded(this.process.name);
    this.process.end();
  }

  /** Sleeps on the process's clock. It never resolves if the process ends first. */
  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.process.clock.setTimer(resolve, ms));
  }

  /** Records a newly acquired grant and starts checking it. */
  hold(who: string, names: readonly string[], grant: HeldGrant, isExclusive: boolean): SdkHolding {
    const { deps, tally, known } = this.args;
    const { process } = this;
    const holding: SdkHolding = {
      who,
      process: process.name,
      names,
      grant,
      isPaused: () => process.isPaused(),
      isAsleep: () => process.isAsleep(),
      isBusy: true,
      goodUntilMs: -Infinity,
    };
    deps.trace(`${who} holds ${names.join()} with token ${grant.token}`);
    tally.add('sdk grants acquired');
    for (const name of names) known.push({ name, token: grant.token });
    if (known.length > KNOWN_MAX) known.splice(0, known.length - KNOWN_MAX);
    if (isExclusive && deps.held.endOf(grant.attempt) !== 'forced') this.#rises(who, names, grant.token);
    deps.held.track(holding);
    this.#listen(holding);
    this.see(holding);
    return holding;
  }

  /** Checks the grant's reported state, as its holder may do at any time. */
  see(holding: SdkHolding): void {
    const { deps, tally } = this.args;
    const { grant } = holding;
    deps.held.check(holding);
    tally.add('sdk looks at a holding');
    if (grant.state === 'jeopardy') tally.add('sdk looks at a holding in jeopardy');
    holding.goodUntilMs = Math.max(holding.goodUntilMs, this.process.clock.now() + grant.remainingMs);
  }

  /** Reports an unexpected error as a violation, and returns its code. `alsoExpected` lists further acceptable codes. */
  rejected(who: string, error: unknown, ...alsoExpected: readonly string[]): string {
    const { findings, tally, deps } = this.args;
    if (!isQuorateError(error)) {
      findings.add('sdk', `${who}: rejected with ${error instanceof Error ? (error.stack ?? '') : String(error)}`);
      return 'NO_QUORATE_ERROR';
    }
    const { code, message } = error;
    const isValid = EXPECTED_CODES.has(code) || alsoExpected.includes(code) || (code === 'CLOSED' && this.isOver);
    if (!isValid) findings.add('sdk', `${who}: rejected with ${message}`);
    deps.trace(`${who} gets ${code}`);
    tally.add(`sdk grant code ${code}`);
    return code;
  }

  #rises(who: string, names: readonly string[], token: number): void {
    for (const name of names) {
      const before = this.#tokens.get(name) ?? 0;
      if (token <= before) this.args.findings.add('sdk-token', `${who}: token ${token} of ${name} after ${before}`);
      this.#tokens.set(name, Math.max(before, token));
    }
  }

  /**
   * Checks that a loss is reported only after the log has ended the grant or its lease, or after its claimed validity
   * has run out. A suspended process cannot know how long it slept.
   */
  #listen(holding: SdkHolding): void {
    const { grant, who } = holding;
    const { deps, findings, tally } = this.args;
    const { clock } = this.process;
    grant.signal.addEventListener('abort', () => {
      // The end of a leader's callback aborts the signal of a term that is still held.
      if ('resign' in grant && !isLockLost(grant.signal.reason)) return;
      deps.trace(`${who} learns that token ${grant.token} is lost`);
      tally.add('sdk grants lost');
      const end = deps.held.endOf(grant.attempt);
      if (end === 'forced') tally.add('sdk grants lost by force');
      if (this.isOver || end === 'lost' || end === 'forced' || deps.held.isLeaseOver(grant.attempt)) return;
      if (clock.now() >= holding.goodUntilMs - 1) return;
      // A jump of the wall clock or a call by owner can move the deadline of an expiring lock.
      if (/a failed transaction|its duration of|releaseLock was called/.test(String(grant.signal.reason))) return;
      const left = Math.round(holding.goodUntilMs - clock.now());
      const so = `${end === undefined ? 'is held' : 'was released'}, and its lease is good for another ${left} ms`;
      findings.add('sdk-loss', `${who}: token ${grant.token} was reported lost, but it ${so}`);
    });
  }
}
