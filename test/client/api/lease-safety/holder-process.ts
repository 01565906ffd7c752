/** Controls a child process that holds leases, and the proxies between that process and the member. */
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { FaultProxy } from '../../../harness/fault-proxy.ts';
import { compileProgram } from '../../compile-program.ts';
import { type Cut, type FaultPlan, planDurationMs } from './fault-plan.ts';
import type { FromHolder, HolderConfig, RoundReport, ToHolder } from './messages.ts';
import { type AnsweredRenewal, RenewalTap } from './renewal-tap.ts';

/** Two proxies, so that the client can fail over when one stalls. */
const PROXIES = 2;
/** The longest that a member takes to delete an expired lease, even on a busy machine. */
const EXPIRY_MS_MAX = 1_500;

/** The added response latency: below the renewal timeout, but far above the client's allowance for clock drift. */
const FAR_MS = 200;

export interface HolderKind {
  readonly renewer: HolderConfig['renewer'];
  /** Delays responses, which exposes a policy that counts the TTL from the response instead of the request. */
  readonly isFar: boolean;
}

export class HolderProcess {
  readonly #child: ChildProcess;
  readonly #proxies: readonly FaultProxy[];
  readonly #failed: Promise<never>;
  readonly #renewals: readonly AnsweredRenewal[];

  private constructor(child: ChildProcess, proxies: readonly FaultProxy[], renewals: readonly AnsweredRenewal[]) {
    this.#child = child;
    this.#proxies = proxies;
    this.#renewals = renewals;
    this.#failed = failureOf(child);
    // Avoid an unhandled rejection. `#next` reports the failure.
    this.#failed.catch(() => undefined);
  }

  static async start(endpoint: string, { renewer, isFar }: HolderKind): Promise<HolderProcess> {
    const renewals: AnsweredRenewal[] = [];
    const tapOf = (): RenewalTap => new RenewalTap((renewal) => renewals.push(renewal));
    const options = { tapOf, responseDelayMs: isFar ? FAR_MS : 0 };
    const proxies = await Promise.all(Array.from({ length: PROXIES }, () => FaultProxy.start(endpoint, options)));
    const order: HolderConfig = { endpoints: proxies.map((proxy) => proxy.endpoint), renewer };
    // Use the built packages, because the renewal worker thread is loaded from the build output.
    const child = fork(compileProgram(join(import.meta.dirname, 'holder.ts')), [JSON.stringify(order)], {
      execArgv: [],
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    const holder = new HolderProcess(child, proxies, renewals);
    await holder.#next('ready');
    return holder;
  }

  /** Returns when each successful renewal of the lease passed the proxy, in ascending order. */
  renewedAt(lease: string): readonly number[] {
    const id = BigInt.asIntN(64, BigInt(`0x${lease}`));
    const passed = this.#renewals.filter((renewal) => renewal.lease === id).map(({ passedAt }) => passedAt);
    return passed.toSorted((one, other) => one - other);
  }

  /** Grants leases, injects the faults, and returns the holder's report of when it relied on each lease. */
  async round(plan: FaultPlan, leases: number, ttlMs: number): Promise<RoundReport> {
    const { checkMode, settleMs, blockMs, stop, cut } = plan;
    await this.#request({ kind: 'grant', leases, ttlMs, checkMode }, 'granted');
    await delay(settleMs);
    const beganAt = monotonicMs();
    const received = this.#request(
      { kind: 'go', blockMs, roundMs: planDurationMs(plan) + ttlMs + EXPIRY_MS_MAX },
      'told',
    );
    const faults = Promise.all([
      stop === undefined ? undefined : this.#stop(stop.from, stop.ms),
      cut === undefined ? undefined : this.#cut(cut),
    ]);
    const [{ received: round }] = await Promise.all([received, faults]);
    const endedAt = round.turns.at(-1) ?? 0;
    assert.ok(endedAt > beganAt && endedAt < monotonicMs(), 'the clocks of the processes are one');
    await this.#request({ kind: 'release' }, 'released');
    return round;
  }

  async end(): Promise<void> {
    this.#child.kill('SIGCONT');
    if (this.#child.connected) this.#send({ kind: 'end' });
    const killing = setTimeout(() => this.#child.kill('SIGKILL'), 10_000);
    await this.#failed.catch(() => undefined);
    clearTimeout(killing);
    await Promise.all(this.#proxies.map((proxy) => proxy.stop()));
  }

  async #stop(fromMs: number, ms: number): Promise<void> {
    await delay(fromMs);
    this.#child.kill('SIGSTOP');
    await delay(ms);
    this.#child.kill('SIGCONT');
  }

  async #cut({ from, ms, how, isPartial }: Cut): Promise<void> {
    const proxies = isPartial ? this.#proxies.slice(1) : this.#proxies;
    await delay(from);
    for (const proxy of proxies) {
      if (how === 'refuse') proxy.reject();
      else if (how === 'stall') proxy.hold('toMember', 'toClient');
      else proxy.hold(how === 'stallRequests' ? 'toMember' : 'toClient');
    }
    await delay(ms);
    for (const proxy of proxies) proxy.resume();
  }

  #send(message: ToHolder): void {
    this.#child.send(message);
  }

  #request<Kind extends FromHolder['kind']>(
    message: ToHolder,
    kind: Kind,
  ): Promise<Extract<FromHolder, { readonly kind: Kind }>> {
    const answer = this.#next(kind);
    this.#send(message);
    return answer;
  }

  #next<Kind extends FromHolder['kind']>(kind: Kind): Promise<Extract<FromHolder, { readonly kind: Kind }>> {
    type Answer = Extract<FromHolder, { readonly kind: Kind }>;
    const answer = new Promise<Answer>((resolve, reject) => {
      this.#child.once('message', (message: FromHolder) => {
        if (message.kind === kind) resolve(message as Answer);
        else reject(new Error(`the holder sent ${message.kind} instead of ${kind}`));
      });
    });
    return Promise.race([answer, this.#failed]);
  }
}

/** Rejects with the process's stderr when the process exits. */
function failureOf(child: ChildProcess): Promise<never> {
  let errors = '';
  child.stderr?.on('data', (bytes: Buffer) => {
    errors += bytes.toString();
  });
  return new Promise((_, reject) => {
    child.once('close', (code, signal) => reject(new Error(`a holder ended with ${code ?? signal}: ${errors}`)));
  });
}
