/**
 * Sends lease calls and records them in a history, like caller.ts. A call that times out at the client is
 * indeterminate. Calls of one client may overlap, because keepalives run in the background.
 */
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import type { Header, RequestOptions } from '../../../../server/member/member.ts';
import {
  describeLeaseCall,
  describeLeaseOutcome,
  type LeaseAnswer,
  type LeaseCall,
  type LeaseOperation,
  type LeaseOutcome,
} from '../../checkers/lease-operation.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import type { Findings } from './findings.ts';
import { HeaderChecker } from './header-checker.ts';
import { isLeaseRefusal } from './outcome-codes.ts';
import type { Tally } from './tally.ts';

export interface LeaseCallRequest {
  readonly client: number;
  readonly target: Target;
  readonly call: LeaseCall;
  readonly timeoutMs: number;
  /** The timeout that is sent to the member, in ms after the invocation. */
  readonly deadlineMs: number | undefined;
}

export interface LeaseCallerArgs {
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly tally: Tally;
}

interface Received {
  readonly header: Header;
  readonly answer: LeaseAnswer;
}

export class LeaseCaller {
  /** The operations in order of completion. */
  readonly history: LeaseOperation[] = [];
  readonly #args: LeaseCallerArgs;
  readonly #lives = new HeaderChecker();
  readonly #open = new Set<Promise<LeaseOperation>>();

  constructor(args: LeaseCallerArgs) {
    this.#args = args;
  }

  /** Resolves when no call is pending. */
  async untilIdle(): Promise<void> {
    while (this.#open.size > 0) await Promise.all(this.#open);
  }

  /** Sends a call and resolves with the recorded operation, at the latest when the call times out. */
  send(request: LeaseCallRequest): Promise<LeaseOperation> {
    const asked = this.#ask(request);
    this.#open.add(asked);
    void asked.then(() => this.#open.delete(asked));
    return asked;
  }

  #ask(request: LeaseCallRequest): Promise<LeaseOperation> {
    const { deps } = this.#args;
    const { client, target, call, timeoutMs, deadlineMs } = request;
    const known = this.#lives.known(target);
    const startMs = deps.clock.now();
    deps.trace(`c${client} ${describeLeaseCall(call)} at m${target.id}`);
    return new Promise((resolve) => {
      let isOver = false;
      const settle = (outcome: LeaseOutcome): void => {
        if (isOver) return;
        isOver = true;
        timer.cancel();
        resolve(this.#record(request, startMs, outcome));
      };
      const timer = deps.clock.setTimer(() => settle({ kind: 'unknown', code: 'TIMED_OUT_HERE' }), timeoutMs);
      send(target, call, deadlineMs === undefined ? {} : { deadline: startMs + deadlineMs }).then(
        ({ header, answer }) => {
          for (const complaint of this.#lives.check(target, known, header)) this.#report(request, complaint);
          settle({ kind: 'ok', revision: header.revision, answer });
        },
        (error: unknown) => settle(this.#rejected(request, error)),
      );
    });
  }

  #rejected(request: LeaseCallRequest, error: unknown): LeaseOutcome {
    if (error instanceof QuorateError) {
      if (isLeaseRefusal(request.call, error.code)) return { kind: 'failed', code: error.code };
      const isWrite = request.call.kind === 'grant' || request.call.kind === 'revoke';
      if (isWrite && error.code === 'OUTCOME_UNKNOWN') return { kind: 'unknown', code: error.code };
    }
    this.#report(request, `rejected with ${String(error)}`);
    return { kind: 'unknown', code: error instanceof QuorateError ? error.code : 'NO_QUORATE_ERROR' };
  }

  #record({ client, target, call }: LeaseCallRequest, startMs: number, outcome: LeaseOutcome): LeaseOperation {
    const { deps, tally } = this.#args;
    const operation = { client, member: `m${target.id}`, call, outcome, startMs, endMs: deps.clock.now() };
    deps.trace(`c${client} ${describeLeaseCall(call)}: ${describeLeaseOutcome(outcome)}`);
    this.history.push(operation);
    tally.add(`lease ${call.kind} ${outcome.kind}`);
    if (outcome.kind !== 'ok') tally.add(`code ${outcome.code}`);
    return operation;
  }

  #report({ client, target, call }: LeaseCallRequest, complaint: string): void {
    const message = `c${client} ${describeLeaseCall(call)} at m${target.id}: ${complaint}`;
    this.#args.findings.add('client', message);
    this.#args.deps.trace(`violation: ${message}`);
  }
}

async function send({ leases }: Target, call: LeaseCall, options: RequestOptions): Promise<Received> {
  switch (call.kind) {
    case 'grant': {
      const { header, id, ttl } = await leases.grant({ id: BigInt(call.id), ttl: BigInt(call.ttl) }, options);
      return { header, answer: { kind: 'grant', id: String(id), ttl: Number(ttl) } };
    }
    case 'revoke': {
      const { header } = await leases.revoke(BigInt(call.id), options);
      return { header, answer: { kind: 'revoke' } };
    }
    case 'keepAlive': {
      const { header, ttl } = await leases.keepAlive(BigInt(call.id), options);
      return { header, answer: { kind: 'keepAlive', ttl: Number(ttl) } };
    }
    case 'timeToLive': {
      const asked = { id: BigInt(call.id), keys: call.keys };
      const { header, ttl, grantedTtl, keys } = await leases.timeToLive(asked, options);
      return { header, answer: { kind: 'timeToLive', ttl: Number(ttl), grantedTtl: Number(grantedTtl), keys } };
    }
    case 'leases': {
      const { header, ids } = await leases.leases(options);
      return { header, answer: { kind: 'leases', ids: ids.map(String) } };
    }
  }
}
