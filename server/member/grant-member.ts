/**
 * What a door may ask of a member about grants. The same promises as in member.ts. That a grant was given is told from
 * this member's own state, which may be behind: what the state said is so, and whether it still is so only a transaction
 * can tell that requires it.
 */
import type { ByteString } from '../lib/bytes.js';
import type { Clock } from '../lib/clock.js';
import { QuorateError } from '../lib/quorate-error.js';
import type { Action } from '../state/auth/authorize.js';
import { NOBODY } from '../state/model/caller.js';
import type {
  GrantAcquireCommand,
  GrantForceCommand,
  GrantProclaimCommand,
  GrantReleaseCommand,
} from '../state/model/command.js';
import type { GrantEntry } from '../state/model/grant-entry.js';
import { GRANT_CAPACITY_MAX } from '../state/grant/grant-limits.js';
import type { GrantView } from '../state/grant/grant-table.js';
import { endOf, FROM_KEY_ON, isSingleKey, type KeyRange } from '../state/model/key-range.js';
import { type Consistency, LINEARIZABLE } from './consistency.js';
import { type RankedName, rankedNames, type Ranking } from './grant-ranking.js';
import type { Header, RequestOptions } from './member.js';
import type { RaftNode } from '../node/raft-node.js';
import { Requests, resultOf } from './requests.js';

export interface GrantAnswer {
  readonly header: Header;
  /** 0: it waits. */
  readonly token: number;
  readonly slots: readonly number[];
  /** The version of all grants. */
  readonly change: number;
  /** An attempt that holds what this one waits for, or held it last. Default: none that the caller may know of. */
  readonly holder?: string;
}

export interface AwaitAnswer extends GrantAnswer {
  /** The attempt holds the name, and somebody waits for it. */
  readonly isWanted: boolean;
}

export interface AcquireAnswer extends GrantAnswer {
  /** 0: it was not free, and the request did not want to wait. */
  readonly place: number;
}

export interface QueueAnswer {
  readonly name: ByteString;
  readonly change: number;
  /** At most GRANTED_TOLD_MAX. */
  readonly granted: readonly GrantEntry[];
  readonly grantedCount: number;
  /** At most WAITING_TOLD_MAX. */
  readonly waiting: readonly GrantEntry[];
  readonly waitingCount: number;
}

export interface DescribeAnswer {
  readonly header: Header;
  readonly queues: readonly QueueAnswer[];
  readonly more: boolean;
  /** The cluster's time. */
  readonly timeMs: number;
}

export interface RankedAnswer extends DescribeAnswer {
  /** After it the next page begins; undefined: this was the last one. */
  readonly last: RankedName | undefined;
}

export interface AwaitRequest {
  readonly attempt: string;
  readonly name: ByteString;
  /** An older state says nothing about the attempt. */
  readonly change: number;
  /** What is waited for: its grant; that somebody waits for what it holds; or its end alone. */
  readonly until: 'granted' | 'wanted' | 'lost';
}

/** As many as a limited capacity has room for. */
export const GRANTED_TOLD_MAX = GRANT_CAPACITY_MAX;
export const WAITING_TOLD_MAX = 100;
export const DESCRIBE_NAMES_MAX = 1_000;
/** Characters of what an operator says about it. */
export const FORCE_REASON_MAX = 4_096;

export interface GrantMember {
  /** LEASE_NOT_FOUND, INVALID_GRANT, GRANT_OWNED, TOO_MANY_GRANTS. */
  acquire(command: GrantAcquireCommand, options?: RequestOptions): Promise<AcquireAnswer>;
  /** GRANT_NOT_FOUND where who is to come next does not wait. */
  release(command: GrantReleaseCommand, options?: RequestOptions): Promise<{ header: Header; released: boolean }>;
  /** GRANT_NOT_FOUND. */
  proclaim(command: GrantProclaimCommand, options?: RequestOptions): Promise<{ header: Header }>;
  /** GRANT_NOT_FOUND. */
  force(command: GrantForceCommand, options?: RequestOptions): Promise<{ header: Header }>;
  /** Resolves once it is so, or at the deadline as it stands. GRANT_NOT_FOUND: it is lost, or was given up. */
  granted(place: AwaitRequest, options?: RequestOptions): Promise<AwaitAnswer>;
  /** An attempt that holds what this one waits for, as this member knows it. '': none that the caller may know of. */
  blockingHolder(attempt: string, options?: RequestOptions): string;
  /** At most DESCRIBE_NAMES_MAX names; `range` undefined: of all. Default: linearizable. */
  describe(
    range: KeyRange | undefined,
    limit: number,
    options?: RequestOptions,
    consistency?: Consistency,
  ): Promise<DescribeAnswer>;
  /** The same in another order, page by page. Queues may change between two pages, and change their places. */
  ranked(ranking: Ranking, limit: number, options?: RequestOptions, consistency?: Consistency): Promise<RankedAnswer>;
  /** The state of a name that is newer than `change`, as soon as there is one; what the signal was aborted with. */
  next(name: ByteString, change: number, options: RequestOptions): Promise<QueueAnswer>;
  readonly timeMs: number;
  header(): Header;
}

export interface GrantMemberParts {
  readonly node: RaftNode;
  readonly clock: Clock;
  readonly clusterId: bigint;
}

export class NodeGrantMember implements GrantMember {
  readonly #node: RaftNode;
  readonly #clock: Clock;
  readonly #requests: Requests;

  constructor({ node, clock, clusterId }: GrantMemberParts) {
    this.#node = node;
    this.#clock = clock;
    this.#requests = new Requests(node, clock, clusterId);
  }

  get timeMs(): number {
    return this.#node.machine.sessions.timeMs;
  }

  header(): Header {
    return this.#requests.header(this.#node.machine.revision);
  }

  acquire(command: GrantAcquireCommand, options?: RequestOptions): Promise<AcquireAnswer> {
    return this.#requests.propose(command, options, (applied) => {
      const { place, token, slots, change } = resultOf(applied, 'grantAcquire');
      return { header: this.#requests.header(applied.revision), place, token, slots, change };
    });
  }

  release(command: GrantReleaseCommand, options?: RequestOptions): Promise<{ header: Header; released: boolean }> {
    return this.#requests.propose(command, options, (applied) => {
      const { released } = resultOf(applied, 'grantRelease');
      return { header: this.#requests.header(applied.revision), released };
    });
  }

  proclaim(command: GrantProclaimCommand, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#requests.propose(command, options, ({ revision }) => ({ header: this.#requests.header(revision) }));
  }

  force(command: GrantForceCommand, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#requests.propose(command, options, ({ revision }) => ({ header: this.#requests.header(revision) }));
  }

  async granted({ attempt, name, change, until }: AwaitRequest, options?: RequestOptions): Promise<AwaitAnswer> {
    const deadline = this.#requests.deadline(options);
    const action = { kind: 'awaitGrant', attempt, name } as const;
    await this.#requests.allow(action, options);
    let holder = '';
    const answer = (entry: Pick<GrantEntry, 'token' | 'slots'>): AwaitAnswer => {
      const { grants } = this.#node.machine;
      const isWanted = entry.token > 0 && grants.queue(name)?.waiting[0] !== undefined;
      const { changes } = grants.clock;
      return { header: this.header(), token: entry.token, slots: entry.slots, change: changes, isWanted, holder };
    };
    const look = (): AwaitAnswer | undefined => {
      const { grants } = this.#node.machine;
      if (!this.#isFresh(change)) return undefined;
      const entry = grants.find(attempt);
      if (entry === undefined) throw new QuorateError('GRANT_NOT_FOUND', `attempt ${attempt} is lost or was given up`);
      if (entry.token === 0) holder = this.blockingHolder(attempt, options);
      if (entry.token === 0 || until === 'lost') return undefined;
      const now = answer(entry);
      return until === 'granted' || now.isWanted ? now : undefined;
    };
    const late = (): AwaitAnswer => answer(this.#node.machine.grants.find(attempt) ?? { token: 0, slots: [] });
    return this.#until({ name, action, options, look, end: { at: deadline, late } });
  }

  blockingHolder(attempt: string, options?: RequestOptions): string {
    const { grants } = this.#node.machine;
    const { names = [], token = 0 } = grants.find(attempt) ?? {};
    if (token > 0) return '';
    for (const name of names) {
      const holder = grants.queue(name)?.granted[0];
      if (holder !== undefined && this.#maySee(name, options)) return holder.attempt;
    }
    return '';
  }

  describe(
    range: KeyRange | undefined,
    limit: number,
    options?: RequestOptions,
    consistency = LINEARIZABLE,
  ): Promise<DescribeAnswer> {
    return this.#requests.read({ kind: 'readGrants', ...(range ?? EVERY_NAME) }, consistency, options, () => {
      const max = Math.min(limit, DESCRIBE_NAMES_MAX);
      // One more than is told says whether there are more.
      const names = namesIn(this.#node.machine.grants, range, max + 1);
      const told = names.slice(0, max);
      const queues = told.map((name) => this.#queueAnswer(name, options));
      return { header: this.header(), queues, more: names.length > told.length, timeMs: this.timeMs };
    });
  }

  ranked(ranking: Ranking, limit: number, options?: RequestOptions, consistency = LINEARIZABLE): Promise<RankedAnswer> {
    const action = { kind: 'readGrants', ...ranking.range } as const;
    return this.#requests.read(action, consistency, options, async () => {
      const max = Math.min(limit, DESCRIBE_NAMES_MAX);
      const found = await rankedNames(() => this.#node.machine.grants, ranking, max + 1, this.#clock);
      // It took its time.
      this.#requests.assertAllowed(action, options);
      const told = found.slice(0, max);
      const more = found.length > told.length;
      const queues = told.map(({ name }) => this.#queueAnswer(name, options));
      return { header: this.header(), queues, more, timeMs: this.timeMs, last: more ? told.at(-1) : undefined };
    });
  }

  async next(name: ByteString, change: number, options: RequestOptions): Promise<QueueAnswer> {
    const action = { kind: 'readGrants', key: name, rangeEnd: '' } as const;
    await this.#requests.allow(action, options);
    const look = (): QueueAnswer | undefined =>
      this.#isFresh(change + 1) ? this.#queueAnswer(name, options) : undefined;
    return this.#until({ name, action, options, look });
  }

  /** Of a state that is being replaced nothing is told. */
  #isFresh(change: number): boolean {
    return this.#node.isServing && this.#node.machine.grants.clock.changes >= change;
  }

  /** Looks now, and whenever the name has changed, as long as whoever asks may know. */
  #until<T>({ name, action, options, look, end }: Looking<T>): Promise<T> {
    const signal = options?.signal;
    const allowed = (): T | undefined => {
      this.#requests.assertAllowed(action, options);
      return look();
    };
    return new Promise<T>((resolve, reject) => {
      const cleanUps: (() => void)[] = [];
      const settle = (work: () => T | undefined): void => {
        try {
          const found = work();
          if (found === undefined) return;
          resolve(found);
        } catch (error) {
          reject(error);
        }
        for (const cleanUp of cleanUps) cleanUp();
      };
      const giveUp = (): void =>
        settle(() => {
          throw signal?.reason ?? new QuorateError('CANCELED');
        });
      if (signal?.aborted === true) {
        giveUp();
        return;
      }
      const { stateListeners } = this.#node;
      cleanUps.push(stateListeners.onGrants(name, () => settle(allowed)));
      cleanUps.push(stateListeners.onAuth(() => settle(allowed)));
      signal?.addEventListener('abort', giveUp, { once: true });
      cleanUps.push(() => signal?.removeEventListener('abort', giveUp));
      if (end !== undefined) {
        const timer = this.#clock.setTimer(() => settle(end.late), Math.max(0, end.at - this.#clock.now()));
        cleanUps.push(() => timer.cancel());
      }
      settle(allowed);
    });
  }

  #queueAnswer(name: ByteString, options: RequestOptions | undefined): QueueAnswer {
    const { grants } = this.#node.machine;
    const seen = (entry: GrantEntry): GrantEntry => this.#withoutSecrets(entry, options);
    const queue = grants.queue(name);
    const waiting = queue?.waiting ?? [];
    const granted = queue?.granted ?? [];
    return {
      name,
      change: grants.clock.changes,
      granted: granted.slice(0, GRANTED_TOLD_MAX).map(seen),
      grantedCount: granted.length,
      waiting: waiting.slice(0, WAITING_TOLD_MAX).map(seen),
      waitingCount: waiting.length,
    };
  }

  /** Whoever may look at one name of an attempt may not know the others. */
  #withoutSecrets(entry: GrantEntry, options: RequestOptions | undefined): GrantEntry {
    if (entry.names.length === 1) return entry;
    return { ...entry, names: entry.names.filter((name) => this.#maySee(name, options)) };
  }

  #maySee(key: ByteString, options: RequestOptions | undefined): boolean {
    const action = { kind: 'readGrants', key, rangeEnd: '' } as const;
    return this.#node.machine.authorize(options?.caller ?? NOBODY, action) === undefined;
  }
}

interface Looking<T> {
  readonly name: ByteString;
  readonly action: Action;
  readonly options: RequestOptions | undefined;
  readonly look: () => T | undefined;
  /** What is told when nothing has come by then. */
  readonly end?: { readonly at: number; readonly late: () => T };
}

export const EVERY_NAME: KeyRange = { key: '\0', rangeEnd: FROM_KEY_ON };

function namesIn(grants: GrantView, range: KeyRange | undefined, max: number): readonly ByteString[] {
  if (range === undefined) return grants.names('', undefined, max);
  return isSingleKey(range) ? [range.key] : grants.names(range.key, endOf(range), max);
}
