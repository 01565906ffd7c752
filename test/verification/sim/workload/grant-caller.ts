/** Sends grant calls and records them in a history, like caller.ts. Calls of one client may overlap. */
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import type { RequestOptions } from '../../../../server/member/member.ts';
import type { PutCommand, TxnCommand } from '../../../../server/state/model/command.ts';
import {
  describeGrantCall,
  describeGrantOutcome,
  type GrantAnswer,
  type GrantCall,
  type GrantOperation,
  type GrantOutcome,
} from '../../checkers/grant-operation.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import type { Findings } from './findings.ts';
import { isGrantDoubt, isGrantRefusal } from './outcome-codes.ts';
import type { Tally } from './tally.ts';

export interface GrantCallRequest {
  readonly client: number;
  readonly target: Target;
  readonly call: GrantCall;
  readonly timeoutMs: number;
}

export interface GrantCallerArgs {
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly tally: Tally;
}

const DESCRIBE_LIMIT = 100;

export class GrantCaller {
  /** The operations in order of completion. */
  readonly history: GrantOperation[] = [];
  readonly #args: GrantCallerArgs;
  readonly #open = new Set<Promise<GrantOperation>>();

  constructor(args: GrantCallerArgs) {
    this.#args = args;
  }

  /** Resolves when no call is pending. */
  async untilIdle(): Promise<void> {
    while (this.#open.size > 0) await Promise.all(this.#open);
  }

  /** Sends a call and resolves with the recorded operation, at the latest when the call times out. */
  send(request: GrantCallRequest): Promise<GrantOperation> {
    const asked = this.#ask(request);
    this.#open.add(asked);
    void asked.then(() => this.#open.delete(asked));
    return asked;
  }

  #ask(request: GrantCallRequest): Promise<GrantOperation> {
    const { deps } = this.#args;
    const { client, target, call, timeoutMs } = request;
    const startMs = deps.clock.now();
    deps.trace(`c${client} ${describeGrantCall(call)} at m${target.id}`);
    return new Promise((resolve) => {
      let isOver = false;
      const gone = new AbortController();
      const settle = (outcome: GrantOutcome): void => {
        if (isOver) return;
        isOver = true;
        timer.cancel();
        resolve(this.#record(request, startMs, outcome));
      };
      const timer = deps.clock.setTimer(() => {
        settle({ kind: 'unknown', code: 'TIMED_OUT_HERE' });
        gone.abort();
      }, timeoutMs);
      send(target, call, { deadline: startMs + timeoutMs }, gone.signal).then(
        (answer) => settle({ kind: 'ok', answer }),
        (error: unknown) => {
          if (!isOver) settle(this.#rejected(request, error));
        },
      );
    });
  }

  #rejected(request: GrantCallRequest, error: unknown): GrantOutcome {
    if (error instanceof QuorateError) {
      if (isGrantRefusal(request.call, error.code)) return { kind: 'failed', code: error.code };
      if (isGrantDoubt(request.call, error.code)) return { kind: 'unknown', code: error.code };
    }
    const message = `c${request.client} ${describeGrantCall(request.call)} at m${request.target.id}: rejected with ${String(error)}`;
    this.#args.findings.add('client', message);
    return { kind: 'unknown', code: error instanceof QuorateError ? error.code : 'NO_QUORATE_ERROR' };
  }

  #record({ client, target, call }: GrantCallRequest, startMs: number, outcome: GrantOutcome): GrantOperation {
    const { deps, tally } = this.#args;
    const operation = { client, member: `m${target.id}`, call, outcome, startMs, endMs: deps.clock.now() };
    deps.trace(`c${client} ${describeGrantCall(call)}: ${describeGrantOutcome(outcome)}`);
    this.history.push(operation);
    const name = call.kind === 'acquire' && call.mayWait && call.isBlocking ? 'attain' : call.kind;
    tally.add(`grant ${name} ${outcome.kind}`);
    if (outcome.kind !== 'ok') tally.add(`code ${outcome.code}`);
    return operation;
  }
}

async function send(
  { grants, kv }: Target,
  call: GrantCall,
  options: RequestOptions,
  signal: AbortSignal,
): Promise<GrantAnswer> {
  switch (call.kind) {
    case 'acquire': {
      const { request, mayWait, isBlocking } = call;
      const command = { kind: 'grantAcquire', ...request, mayWait } as const;
      const acquired = isBlocking ? grants.attain(command, { ...options, signal }) : grants.acquire(command, options);
      const { place, token, slots, change } = await acquired;
      return { kind: 'acquire', place, token, slots, change };
    }
    case 'granted': {
      const { attempt, name, change } = call;
      const response = await grants.granted({ attempt, name, change, until: 'granted' }, { ...options, signal });
      return { kind: 'granted', token: response.token, slots: response.slots, change: response.change };
    }
    case 'release': {
      const { released } = await grants.release({ ...call, kind: 'grantRelease' }, options);
      return { kind: 'release', released };
    }
    case 'extend': {
      const { token } = await grants.extend({ ...call, kind: 'grantExtend' }, options);
      return { kind: 'owned', wasHeld: token > 0 };
    }
    case 'releaseOwned': {
      const { released } = await grants.releaseOwned({ ...call, kind: 'grantReleaseOwned' }, options);
      return { kind: 'owned', wasHeld: released };
    }
    case 'force':
      await grants.force({ kind: 'grantForce', name: call.name, token: call.token }, options);
      return { kind: 'force' };
    case 'proclaim':
      await grants.proclaim(
        { kind: 'grantProclaim', attempt: call.attempt, token: call.token, value: call.value },
        options,
      );
      return { kind: 'proclaim' };
    case 'describe': {
      const { queues } = await grants.describe(undefined, DESCRIBE_LIMIT, options);
      return { kind: 'describe', queues };
    }
    case 'next':
      return { kind: 'next', queue: await grants.next(call.name, call.change, { signal }) };
    case 'guarded': {
      const { succeeded, header } = await kv.txn(guarded(call), options);
      return { kind: 'guarded', succeeded, revision: header.revision };
    }
    case 'fenced': {
      const { header } = await kv.txn(fenced(call), options);
      return { kind: 'fenced', revision: header.revision };
    }
  }
}

function guarded({ name, token, key, value }: Extract<GrantCall, { kind: 'guarded' }>): TxnCommand {
  const compare = { target: 'grant', key: name, rangeEnd: '', result: 'equal', operand: token } as const;
  return { kind: 'txn', compares: [compare], success: [put(key, value)], failure: [] };
}

function fenced({ mark, token, key, value }: Extract<GrantCall, { kind: 'fenced' }>): TxnCommand {
  return { kind: 'txn', compares: [], success: [{ kind: 'fence', key: mark, token }, put(key, value)], failure: [] };
}

function put(key: string, value: string): PutCommand {
  return { kind: 'put', key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
}
