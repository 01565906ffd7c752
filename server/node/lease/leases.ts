/**
 * The node's lease handling. It runs a LeaseKeeper while this member leads, and routes lease requests from local
 * clients and followers to the leader. It has no timers: the node's loop iterations and ticks drive it.
 */
import type { Clock } from '../../lib/clock.ts';
import type { QuorateError } from '../../lib/quorate-error.ts';
import type { Raft } from '../../raft/raft.ts';
import type { EntryId, LogIndex, NodeId, Term } from '../../raft/types.ts';
import type { Command } from '../../state/model/command.ts';
import type { Applied } from '../../state/model/result.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Origin } from '../codec/command-codec.ts';
import { SessionRefresh } from '../propose/session-refresh.ts';
import { LeaseRequests, type LeaseWaiter } from './lease-requests.ts';
import type { TimedLease } from './lease-deadlines.ts';
import { type KeeperDeps, type KeeperRequest, LeaseKeeper } from './lease-keeper.ts';
import { LIMITS } from '../limits.ts';
import type { NodeObserver } from '../node-deps.ts';
import { LEASE_CHECKPOINT_MS, type NodeOptions, requestTimeoutMs } from '../options.ts';
import type { LeaseAnswer, LeaseAnswers, LeaseRequest, LeaseQuestions, PeerTransport } from '../ports.ts';

export interface LeasesDeps {
  readonly raft: Pick<Raft, 'role' | 'leader' | 'term' | 'proposeOwn'>;
  readonly transport: Pick<PeerTransport, 'send'>;
  readonly clock: Clock;
  readonly boot: number;
  /** Returns the current state machine and the last applied entry. */
  readonly state: () => {
    readonly machine: Pick<StateMachine, 'leases' | 'sessions'>;
    readonly applied: EntryId;
  };
  /** Encodes a command as the data of a log entry. No client request waits for that entry's result. */
  readonly encode: (command: Command, origin?: Origin) => Uint8Array;
  readonly read: KeeperDeps['read'];
  readonly outages: KeeperDeps['outages'];
  readonly options: NodeOptions;
  readonly observer?: NodeObserver | undefined;
}

interface Outbox {
  readonly boot: number;
  readonly answers: LeaseAnswer[];
  readonly refused: number[];
}

export class Leases {
  readonly #deps: LeasesDeps;
  readonly #requests: LeaseRequests;
  readonly #sessionRefresh: SessionRefresh;
  #keeper: LeaseKeeper | undefined;
  /** Responses to forwarded lease requests, by follower. They are sent at the end of the Raft loop's iteration. */
  readonly #outboxes = new Map<NodeId, Outbox>();
  #lastLeader: NodeId = 0n;
  #lastTerm: Term = 0;

  constructor(deps: LeasesDeps) {
    this.#deps = deps;
    this.#requests = new LeaseRequests(deps.options.electionMs);
    this.#sessionRefresh = new SessionRefresh({ ...deps, sessions: () => deps.state().machine.sessions });
  }

  /** The number of local requests that wait for the leader's response. */
  get size(): number {
    return this.#requests.size;
  }

  get waiting(): number {
    return this.#keeper?.waiting ?? 0;
  }

  /** Returns a lease's deadline and last renewal, or undefined unless this member leads and the lease exists. */
  timed(id: bigint): TimedLease | undefined {
    return this.#keeper?.timed(id);
  }

  /** Queues a renewal or TTL query for the leader. Throws TOO_MANY_REQUESTS. */
  request(request: Omit<LeaseRequest, 'number'>, deadline: number, waiter: LeaseWaiter): void {
    this.#requests.add(request, deadline, waiter);
  }

  applied(index: LogIndex, command: Command, applied: Applied): void {
    if (this.#isKeeperCurrent()) this.#keeper?.applied(index, command, applied);
  }

  /** Handles lease requests from a follower, or lease responses from the leader. */
  receive(from: NodeId, message: LeaseQuestions | LeaseAnswers): void {
    const { boot } = message;
    if (message.kind === 'leaseQuestions') {
      for (const request of message.asks) this.#serve(request, () => this.#outbox(from, boot));
    } else if (boot === this.#deps.boot) this.#requests.take(message, this.#deps.clock.now());
  }

  /** Does pending lease work. Runs in each loop iteration before the node takes the core's Ready. */
  step(now: number): void {
    this.#followLeadership();
    this.#sendRequests(now);
    this.#keeper?.step(now);
  }

  /** Whether RaftNode's loop should run again at once, because a new leader is still setting lease deadlines. */
  get wantsIteration(): boolean {
    return this.#keeper?.isTiming === true;
  }

  /** Sends the queued lease responses, one message per follower. Runs at the end of each Raft loop iteration. */
  flush(): void {
    for (const [to, { boot, answers, refused }] of this.#outboxes) {
      this.#deps.transport.send(to, { kind: 'leaseAnswers', boot, answers, refused });
    }
    this.#outboxes.clear();
  }

  tick(now: number): void {
    const { raft, options } = this.#deps;
    // A lease request needs only two round trips: one to the leader, and one from the leader to a quorum. If it has no
    // response after an election timeout, it is probably lost and is resent.
    this.#requests.tick(now, now - options.electionMs, raft.leader !== 0n);
    if (this.#isKeeperCurrent() && this.#keeper?.isInOutage(now) === true) this.#sessionRefresh.tick(now);
  }

  /** Whether `step` has anything to do. */
  hasWork(now: number): boolean {
    const { raft, state } = this.#deps;
    const needsKeeper = raft.role === 'leader' && state().applied.term === raft.term;
    if (needsKeeper !== (this.#keeper !== undefined)) return true;
    return (this.#requests.hasUnsent && raft.leader !== 0n) || this.#keeper?.hasWork(now) === true;
  }

  failAll(error: QuorateError): void {
    this.#keeper?.close();
    this.#keeper = undefined;
    this.#requests.failAll(error);
  }

  #isKeeperCurrent(): boolean {
    const { raft } = this.#deps;
    return raft.role === 'leader' && raft.term === this.#keeper?.term;
  }

  #followLeadership(): void {
    const { raft, state } = this.#deps;
    if (raft.leader !== this.#lastLeader || raft.term !== this.#lastTerm) {
      this.#lastLeader = raft.leader;
      this.#lastTerm = raft.term;
      this.#requests.leaderChanged();
    }
    if (this.#keeper !== undefined && !this.#isKeeperCurrent()) {
      this.#keeper.close();
      this.#keeper = undefined;
    }
    const { machine, applied } = state();
    if (this.#keeper !== undefined || raft.role !== 'leader' || applied.term !== raft.term) return;
    const { clock, read, options, encode, observer, outages } = this.#deps;
    const checkpointMs = options.leaseCheckpointMs ?? LEASE_CHECKPOINT_MS;
    const propose: KeeperDeps['propose'] = (command) => raft.proposeOwn(encode(command));
    this.#keeper = new LeaseKeeper({
      term: raft.term,
      leases: machine.leases,
      clock,
      propose,
      read,
      requestTimeoutMs: requestTimeoutMs(options),
      checkpointMs,
      staleMs: options.electionMs,
      observer,
      outages,
    });
  }

  #sendRequests(now: number): void {
    const { raft, transport, boot } = this.#deps;
    if (!this.#requests.hasUnsent || raft.leader === 0n) return;
    const unsent = this.#requests.takeUnsent(now);
    if (raft.role === 'leader') {
      for (const request of unsent) this.#serve(request);
      return;
    }
    for (let at = 0; at < unsent.length; at += LIMITS.leaseRequestsPerMessage) {
      const asks = unsent
        .slice(at, at + LIMITS.leaseRequestsPerMessage)
        .map(({ number, id, renew, caller, binding }) => ({ number, id, renew, caller, binding }));
      transport.send(raft.leader, { kind: 'leaseQuestions', boot, asks });
    }
  }

  /** Serves a lease request on the leader. `outbox` collects a follower's responses; local requests have none. */
  #serve({ number, id, renew, caller, binding }: LeaseRequest, outbox?: () => Outbox): void {
    const request: KeeperRequest = {
      id,
      renew,
      caller,
      binding,
      answered: ({ ttlMs, leftMs, epoch }) => {
        const answer = { number, ttlMs, leftMs, epoch };
        if (outbox === undefined) this.#requests.take({ answers: [answer], refused: [] }, this.#deps.clock.now());
        else outbox().answers.push(answer);
      },
      refused: () => {
        if (outbox === undefined) this.#requests.take({ answers: [], refused: [number] }, this.#deps.clock.now());
        else outbox().refused.push(number);
      },
    };
    if (this.#isKeeperCurrent()) this.#keeper?.submit(request);
    else request.refused();
  }

  #outbox(to: NodeId, boot: number): Outbox {
    const known = this.#outboxes.get(to);
    if (known?.boot === boot) return known;
    const outbox: Outbox = { boot, answers: [], refused: [] };
    this.#outboxes.set(to, outbox);
    return outbox;
  }
}
