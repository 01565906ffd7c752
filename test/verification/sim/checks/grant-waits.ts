/**
 * Wraps a member's grant API to detect lost wakeups. After every step, no waiter or observer may still be blocked on a
 * condition that the member's own state already satisfies.
 */
import type { Header, RequestOptions } from '../../../../server/member/member.ts';
import type {
  AcquireReply,
  AwaitRequest,
  AwaitReply,
  QueuesReply,
  GrantMember,
  QueueReply,
  RankedReply,
} from '../../../../server/member/grant-member.ts';
import type { Ranking } from '../../../../server/member/grant-ranking.ts';
import type { RaftNode } from '../../../../server/node/raft-node.ts';
import type {
  GrantAcquireCommand,
  GrantForceCommand,
  GrantProclaimCommand,
  GrantReleaseCommand,
} from '../../../../server/state/model/command.ts';
import type { Report } from './check-report.ts';
import type { GrantRecords } from '../world/workload-deps.ts';

export interface GrantWaitsDeps {
  readonly node: RaftNode;
  readonly grants: GrantMember;
  readonly records: Pick<GrantRecords, 'stateAt'>;
  readonly report: Report;
}

export class GrantWaits implements GrantMember {
  readonly #deps: GrantWaitsDeps;
  /** One function per pending wait. It describes the missed wakeup, or returns undefined if the wait is justified. */
  readonly #open = new Set<() => string | undefined>();

  constructor(deps: GrantWaitsDeps) {
    this.#deps = deps;
  }

  /** Checks all pending waits. Call it between steps, after the microtasks of the previous step have run. */
  check(): void {
    const { node, report } = this.#deps;
    if (this.#open.size === 0 || !node.isServing) return;
    for (const missed of this.#open) {
      const what = missed();
      if (what !== undefined) report('grant-wakes', `m${node.id} did not wake ${what}`);
    }
  }

  acquire(command: GrantAcquireCommand, options?: RequestOptions): Promise<AcquireReply> {
    return this.#deps.grants.acquire(command, options);
  }
  release(command: GrantReleaseCommand, options?: RequestOptions): Promise<{ header: Header; released: boolean }> {
    return this.#deps.grants.release(command, options);
  }
  proclaim(command: GrantProclaimCommand, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#deps.grants.proclaim(command, options);
  }
  force(command: GrantForceCommand, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#deps.grants.force(command, options);
  }
  describe(...args: Parameters<GrantMember['describe']>): Promise<QueuesReply> {
    return this.#deps.grants.describe(...args);
  }
  blockingHolder(attempt: string, options?: RequestOptions): string {
    return this.#deps.grants.blockingHolder(attempt, options);
  }
  ranked(ranking: Ranking, limit: number, options?: RequestOptions): Promise<RankedReply> {
    return this.#deps.grants.ranked(ranking, limit, options);
  }
  values(...args: Parameters<GrantMember['values']>): ReturnType<GrantMember['values']> {
    return this.#deps.grants.values(...args);
  }
  isExpiring(attempt: string): boolean {
    return this.#deps.grants.isExpiring(attempt);
  }

  nameCount(attempt: string): number {
    return this.#deps.grants.nameCount(attempt);
  }
  joinsCrowd(attempt: string): boolean {
    return this.#deps.grants.joinsCrowd(attempt);
  }
  keeps(withdrawal: Parameters<GrantMember['keeps']>[0]): boolean {
    return this.#deps.grants.keeps(withdrawal);
  }
  header(): Header {
    return this.#deps.grants.header();
  }
  get time(): GrantMember['time'] {
    return this.#deps.grants.time;
  }

  granted(place: AwaitRequest, options?: RequestOptions): Promise<AwaitReply> {
    return this.#during(this.#deps.grants.granted(place, options), () => this.#missed(place));
  }

  subscribe(...[place, caller, onEnd]: Parameters<GrantMember['subscribe']>): () => void {
    const missed = (): string | undefined => this.#missed(place);
    this.#open.add(missed);
    const cancel = this.#deps.grants.subscribe(place, caller, (reply) => {
      this.#open.delete(missed);
      onEnd(reply);
    });
    return () => {
      this.#open.delete(missed);
      cancel();
    };
  }

  #missed({ attempt, name, change, until }: AwaitRequest): string | undefined {
    const { grants } = this.#deps.node.machine;
    if (grants.clock.changes < change) return undefined;
    const entry = grants.find(attempt);
    if (entry === undefined) return `${attempt}, which is no longer queued`;
    if (entry.token === 0 || until === 'lost') return undefined;
    if (until === 'granted') return `${attempt}, which has token ${entry.token}`;
    return grants.queue(name)?.waiting.length === 0 ? undefined : `${attempt}, which blocks other waiters`;
  }

  next(name: string, change: number, options: RequestOptions): Promise<QueueReply> {
    return this.#during(this.#deps.grants.next(name, change, options), () => {
      const { changes } = this.#deps.node.machine.grants.clock;
      const { change: last } = this.#deps.records.stateAt(name, changes);
      return last > change ? `an observer of ${name} at change ${change}, although the state is at ${last}` : undefined;
    });
  }

  async #during<T>(wait: Promise<T>, missed: () => string | undefined): Promise<T> {
    this.#open.add(missed);
    try {
      return await wait;
    } finally {
      this.#open.delete(missed);
    }
  }
}
