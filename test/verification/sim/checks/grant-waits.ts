/**
 * Wraps a member's grant API to detect lost wakeups. After every step, no waiter or observer may still be blocked on a
 * condition that the member's own state already satisfies.
 */
import type { Header, RequestOptions } from '../../../../server/member/member.js';
import type {
  AcquireReply,
  AwaitRequest,
  AwaitReply,
  QueuesReply,
  GrantMember,
  QueueReply,
  RankedReply,
} from '../../../../server/member/grant-member.js';
import type { Ranking } from '../../../../server/member/grant-ranking.js';
import type { RaftNode } from '../../../../server/node/raft-node.js';
import type {
  GrantAcquireCommand,
  GrantForceCommand,
  GrantProclaimCommand,
  GrantReleaseCommand,
} from '../../../../server/state/model/command.js';
import type { Report } from './check-report.js';
import type { GrantRecords } from '../world/workload-ports.js';

export interface GrantWaitsParts {
  readonly node: RaftNode;
  readonly grants: GrantMember;
  readonly records: Pick<GrantRecords, 'stateAt'>;
  readonly report: Report;
}

export class GrantWaits implements GrantMember {
  readonly #parts: GrantWaitsParts;
  /** One function per pending wait. It describes the missed wakeup, or returns undefined if the wait is justified. */
  readonly #open = new Set<() => string | undefined>();

  constructor(parts: GrantWaitsParts) {
    this.#parts = parts;
  }

  /** Checks all pending waits. Call it between steps, after the microtasks of the previous step have run. */
  check(): void {
    const { node, report } = this.#parts;
    if (this.#open.size === 0 || !node.isServing) return;
    for (const missed of this.#open) {
      const what = missed();
      if (what !== undefined) report('grant-wakes', `m${node.id} did not wake ${what}`);
    }
  }

  acquire(command: GrantAcquireCommand, options?: RequestOptions): Promise<AcquireReply> {
    return this.#parts.grants.acquire(command, options);
  }
  release(command: GrantReleaseCommand, options?: RequestOptions): Promise<{ header: Header; released: boolean }> {
    return this.#parts.grants.release(command, options);
  }
  proclaim(command: GrantProclaimCommand, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#parts.grants.proclaim(command, options);
  }
  force(command: GrantForceCommand, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#parts.grants.force(command, options);
  }
  describe(...args: Parameters<GrantMember['describe']>): Promise<QueuesReply> {
    return this.#parts.grants.describe(...args);
  }
  blockingHolder(attempt: string, options?: RequestOptions): string {
    return this.#parts.grants.blockingHolder(attempt, options);
  }
  ranked(ranking: Ranking, limit: number, options?: RequestOptions): Promise<RankedReply> {
    return this.#parts.grants.ranked(ranking, limit, options);
  }
  header(): Header {
    return this.#parts.grants.header();
  }
  get timeMs(): number {
    return this.#parts.grants.timeMs;
  }

  granted(place: AwaitRequest, options?: RequestOptions): Promise<AwaitReply> {
    const { attempt, name, change, until } = place;
    return this.#during(this.#parts.grants.granted(place, options), () => {
      const { grants } = this.#parts.node.machine;
      if (grants.clock.changes < change) return undefined;
      const entry = grants.find(attempt);
      if (entry === undefined) return `${attempt}, which is no longer queued`;
      if (entry.token === 0 || until === 'lost') return undefined;
      if (until === 'granted') return `${attempt}, which has token ${entry.token}`;
      return grants.queue(name)?.waiting.length === 0 ? undefined : `${attempt}, which blocks other waiters`;
    });
  }

  next(name: string, change: number, options: RequestOptions): Promise<QueueReply> {
    return this.#during(this.#parts.grants.next(name, change, options), () => {
      const { changes } = this.#parts.node.machine.grants.clock;
      const { change: last } = this.#parts.records.stateAt(name, changes);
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
