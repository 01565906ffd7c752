/**
 * Checks the responses to grant calls against the grant lifetimes in the committed log. A response must have been true
 * at some time before it arrived, and a definite failure must have had no effect. Observers must see each name exactly
 * as it was at the reported version, and versions must only rise.
 */
import type { OwnedLock } from '../../../server/state/model/command.ts';
import {
  describeGrantOperation,
  describeQueue,
  type GrantAnswer,
  type GrantCall,
  type GrantOperation,
  type QueueState,
} from './grant-operation.ts';
import type { GrantLife } from './grant-spec.ts';

export interface GrantHistory {
  readonly operations: readonly GrantOperation[];
  readonly lives: Iterable<GrantLife>;
  stateAt(name: string, change: number): QueueState;
  /** Returns the revision at which the value was written, or undefined if it never was. */
  revisionOf(value: string): number | undefined;
}

export interface GrantViolation {
  readonly checker: 'grant-answers' | 'grant-observed';
  readonly message: string;
}

export function checkGrants(history: GrantHistory): readonly GrantViolation[] {
  const reported = new ResponseChecker(history);
  return history.operations.flatMap((operation) => {
    const complaint = reported.violationOf(operation);
    if (complaint === undefined) return [];
    const { kind } = operation.call;
    const checker = kind === 'describe' || kind === 'next' ? 'grant-observed' : 'grant-answers';
    return [{ checker, message: `${describeGrantOperation(operation)}: ${complaint}` } as const];
  });
}

type Answered<K extends GrantAnswer['kind']> = Extract<GrantAnswer, { kind: K }>;

class ResponseChecker {
  readonly #history: GrantHistory;
  readonly #lives = new Map<string, GrantLife[]>();
  /** The attempts for which at least one acquire call may have taken effect. */
  readonly #mayHaveHappened = new Set<string>();
  readonly #versions: { readonly endMs: number; readonly change: number }[];

  constructor(history: GrantHistory) {
    this.#history = history;
    for (const life of history.lives) {
      const lives = this.#lives.get(life.attempt) ?? [];
      this.#lives.set(life.attempt, lives);
      lives.push(life);
    }
    for (const { call, outcome } of history.operations) {
      // GRANT_NOT_FOUND means that the attempt was queued and then lost, so the call did take effect.
      const isRefused = outcome.kind === 'failed' && outcome.code !== 'GRANT_NOT_FOUND';
      if (call.kind === 'acquire' && !isRefused) this.#mayHaveHappened.add(call.request.attempt);
    }
    let change = 0;
    this.#versions = [...history.operations]
      .sort((a, b) => a.endMs - b.endMs)
      .map(({ endMs, outcome }) => {
        change = Math.max(change, outcome.kind === 'ok' ? versionOf(outcome.answer) : 0);
        return { endMs, change };
      });
  }

  violationOf({ call, outcome, startMs, endMs }: GrantOperation): string | undefined {
    if (outcome.kind === 'unknown') return undefined;
    if (outcome.kind === 'failed') return this.#failed(call, outcome.code, endMs);
    const { answer } = outcome;
    switch (answer.kind) {
      case 'acquire':
        return call.kind === 'acquire' ? this.#acquired(call, answer, endMs) : 'wrong response kind';
      case 'granted':
        return call.kind === 'granted' ? this.#granted(call, answer, endMs) : 'wrong response kind';
      case 'release':
        return call.kind === 'release' ? this.#released(call, answer.released, startMs, endMs) : 'wrong response kind';
      case 'owned':
        return 'owner' in call ? this.#owned(call, answer.wasHeld, startMs, endMs) : 'wrong response kind';
      case 'describe':
        return this.#described(answer.queues, startMs);
      case 'next':
        return call.kind === 'next' ? this.#observed(call, answer.queue) : 'wrong response kind';
      case 'guarded':
        return call.kind === 'guarded'
          ? this.#written(call.value, answer.succeeded ? answer.revision : undefined)
          : 'wrong response kind';
      case 'fenced':
        return call.kind === 'fenced' ? this.#written(call.value, answer.revision) : 'wrong response kind';
      default:
        return undefined;
    }
  }

  #failed(call: GrantCall, code: string, endMs: number): string | undefined {
    if (call.kind === 'acquire' && code !== 'GRANT_NOT_FOUND') {
      const { attempt } = call.request;
      const lives = this.#lives.get(attempt) ?? [];
      return lives.length > 0 && !this.#mayHaveHappened.has(attempt)
        ? 'the call failed, but the attempt is in the log'
        : undefined;
    }
    if ((call.kind === 'granted' || call.kind === 'acquire') && code === 'GRANT_NOT_FOUND') {
      const { attempt } = call.kind === 'granted' ? call : call.request;
      const isOver = (this.#lives.get(attempt) ?? []).some(({ endedMs }) => endedMs !== undefined && endedMs <= endMs);
      return isOver ? undefined : 'the attempt had not ended';
    }
    return call.kind === 'guarded' || call.kind === 'fenced' ? this.#written(call.value, undefined) : undefined;
  }

  #acquired(
    { request, mayWait, isBlocking }: Extract<GrantCall, { kind: 'acquire' }>,
    answer: Answered<'acquire'>,
    endMs: number,
  ): string | undefined {
    const { place, token, slots } = answer;
    if (place === 0) return mayWait || token > 0 ? 'the attempt was not queued, although it may wait' : undefined;
    const life = this.#lives.get(request.attempt)?.find((one) => one.place === place);
    if (life === undefined || life.begunMs > endMs) return 'the attempt did not have that queue position';
    if (isBlocking && token === 0) return 'neither granted nor refused';
    return token === 0 ? undefined : checkToken(life, token, slots, endMs);
  }

  #granted(
    { attempt, change }: Extract<GrantCall, { kind: 'granted' }>,
    answer: Answered<'granted'>,
    endMs: number,
  ): string | undefined {
    const { token, slots } = answer;
    if (token === 0) return undefined;
    if (answer.change < change) return `stale version ${answer.change}`;
    const life = this.#lives.get(attempt)?.find((one) => one.token === token);
    return life === undefined ? 'the attempt was never granted that token' : checkToken(life, token, slots, endMs);
  }

  #released(
    { attempt, unlessExtended }: Extract<GrantOperation['call'], { kind: 'release' }>,
    released: boolean,
    startMs: number,
    endMs: number,
  ): string | undefined {
    const lives = this.#lives.get(attempt) ?? [];
    if (released) {
      const isSo = lives.some(
        ({ end, endedMs = Infinity }) => end === 'released' && endedMs >= startMs && endedMs <= endMs,
      );
      return isSo ? undefined : 'it was not released then';
    }
    // A member also spares a holder whose extensions it does not know.
    if (unlessExtended && lives.some(({ grantedMs = Infinity }) => grantedMs <= endMs)) return undefined;
    const isThere = lives.some(({ begunMs, endedMs = Infinity }) => begunMs < startMs && endedMs > endMs);
    return isThere ? 'the attempt existed throughout the call' : undefined;
  }

  #owned({ name, owner }: OwnedLock, wasHeld: boolean, startMs: number, endMs: number): string | undefined {
    const lives = [...this.#lives.values()].flat();
    const own = lives.filter(({ owned }) => owned?.owner === owner && owned.names.includes(name));
    if (wasHeld) {
      const isSo = own.some(({ grantedMs = Infinity, endedMs = Infinity }) => grantedMs <= endMs && endedMs >= startMs);
      return isSo ? undefined : 'the owner did not hold the lock then';
    }
    const isThere = own.some(({ grantedMs = Infinity, endedMs = Infinity }) => grantedMs < startMs && endedMs > endMs);
    return isThere ? 'the owner held the lock throughout the call' : undefined;
  }

  #described(queues: readonly QueueState[], startMs: number): string | undefined {
    const floor = this.#versions.findLast(({ endMs }) => endMs < startMs)?.change ?? 0;
    for (const queue of queues) {
      if (queue.change < floor)
        return `stale version ${queue.change}: version ${floor} was returned before the call began`;
      const complaint = this.#checkState(queue);
      if (complaint !== undefined) return complaint;
    }
    return undefined;
  }

  #observed({ change }: Extract<GrantCall, { kind: 'next' }>, queue: QueueState): string | undefined {
    // An observer that starts at version 0 may receive version 0, which is the initial state.
    const isNewer = queue.change > change || change === 0;
    return isNewer ? this.#checkState(queue) : `version ${queue.change} is no newer`;
  }

  #checkState(queue: QueueState): string | undefined {
    const should = describeQueue({ ...this.#history.stateAt(queue.name, queue.change), change: queue.change });
    return describeQueue(queue) === should ? undefined : `it was ${should}`;
  }

  #written(value: string, reported: number | undefined): string | undefined {
    const revision = this.#history.revisionOf(value);
    return revision === reported ? undefined : `it was written at revision ${revision ?? 'none'}`;
  }
}

function checkToken(
  { token, slots, grantedMs = Infinity }: GrantLife,
  reported: number,
  reportedSlots: readonly number[],
  endMs: number,
): string | undefined {
  if (token !== reported) return `its token is ${token}`;
  if (slots.join() !== reportedSlots.join()) return `its slots are [${slots.join()}]`;
  return grantedMs > endMs ? 'it was not granted yet' : undefined;
}

function versionOf(answer: GrantAnswer): number {
  if (answer.kind === 'acquire' || answer.kind === 'granted') return answer.change;
  if (answer.kind === 'next') return answer.queue.change;
  return answer.kind === 'describe' ? Math.max(0, ...answer.queues.map(({ change }) => change)) : 0;
}
