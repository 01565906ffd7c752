/**
 * Keeps a long-lived stream on a member that is serving. While no link is serving, it opens further links on the
 * connections that the ConnectionManager chooses. The current link stays in use until a better one is ready.
 */
import { reconnectPauseMs, shortened } from '../../core/backoff.ts';
import { type LinkState, PATIENCE_MS, type Search } from '../../core/connection-policy.ts';
import type { QuorateError } from '../../core/quorate-error.ts';
import type { Metadata } from '../../transport/transport.ts';
import type { CallerOptions, ClientState } from '../caller.ts';
import type { ConnectionManager, Seeker } from './connection-manager.ts';
import { codeOfEnd, describeEnd, type LinkEnd } from './link-end.ts';
import { Link, type LinkReader } from './link.ts';
import type { ManagedConnection } from './managed-connection.ts';

/** The most links that are open beside the current one. */
const CANDIDATES_MAX = 4;
/** The errors with which a member ends a stream that has waited for a leader. */
const ELECTION_CODES: ReadonlySet<string> = new Set(['NO_LEADER', 'TIMEOUT']);

/** A link replaces one of a lower rank, provided that its member has a leader. */
const RANKS: Readonly<Record<LinkState, number>> = {
  serving: 5,
  congested: 4,
  stopping: 3,
  overdue: 3,
  lagging: 3,
  opening: 2,
  leaderless: 1,
  silent: 0,
};
/** Why a link is not serving, for logs and error messages. */
export const LINK_PROBLEMS: { readonly [State in LinkState]?: string } = {
  stopping: 'the member is stopping',
  overdue: 'the member is not making progress',
  lagging: 'the member does not apply entries in time',
  opening: 'no answer',
  leaderless: 'the member has no leader',
  silent: 'the member stopped responding',
};

export interface FailoverOptions extends Pick<CallerOptions, 'tokens' | 'clock' | 'random'> {
  readonly connections: ConnectionManager;
  /** The metadata that names the client. */
  readonly identity?: Metadata;
}

export interface LinkOwner extends LinkReader {
  readonly link: Link;
}

export interface FailoverHooks<Owner> {
  readonly method: string;
  readonly metadata?: Metadata | undefined;
  readonly priority?: Seeker['priority'];
  readonly rank?: Search<ManagedConnection>['rank'];
  /** See `Search.blocksCalls`. */
  readonly blocksCalls?: boolean;
  /** Creates the reader of a new link. */
  create(link: Link): Owner;
  /** Called when a new link is among `all`. */
  onOpened?(owner: Owner): void;
  /** Called when `next` has become current. `left` is set if it replaces a link that was not serving. */
  onSwitch?(next: Owner, left: { readonly member: string; readonly reason: string } | undefined): void;
  /** Called when a link has failed. The search continues unless the hook calls `stop`. */
  onEnd(owner: Owner, end: LinkEnd, wasCurrent: boolean): void;
  /** Called after any change of the links. */
  onChange?(): void;
  /** Called when a rejected token could not be replaced. The search continues unless the hook calls `stop`. */
  onLoginFailed?(error: QuorateError): void;
  /** Returns a limit for the delay before the next link, for a stream that has a deadline of its own. */
  delayMsMax?(hasLinks: boolean): number;
  /** See `Search.leaseDialAt`. */
  leaseDialAt?(): number | undefined;
}

export class Failover<Owner extends LinkOwner> implements Seeker {
  readonly priority: Seeker['priority'];
  readonly #options: FailoverOptions;
  readonly #hooks: FailoverHooks<Owner>;
  /** The open links, oldest first. */
  #all: readonly Owner[] = [];
  #current: Owner | undefined;
  /** The link that `moveTo` has opened. */
  #wanted: Owner | undefined;
  /** When the search started. Undefined while a link is serving after its handshake. */
  #startedAt: number | undefined;
  #refusals: Search<ManagedConnection>['refusals'];
  /** The search pauses during a login, because every further link would be rejected too. */
  #isLoggingIn = false;
  #failures = 0;
  #openTimeouts = 0;
  #hadHeartbeats = false;
  #isRunning = false;

  constructor(options: FailoverOptions, hooks: FailoverHooks<Owner>) {
    this.priority = hooks.priority ?? 'normal';
    this.#options = options;
    this.#hooks = hooks;
  }

  get current(): Owner | undefined {
    return this.#current;
  }

  get all(): readonly Owner[] {
    return this.#all;
  }

  get state(): Extract<ClientState, 'connected' | 'leaderless' | 'reconnecting'> {
    if (this.#current !== undefined && this.#isServing(this.#current)) return 'connected';
    return this.#current?.link.state === 'leaderless' ? 'leaderless' : 'reconnecting';
  }

  /** Opens the first link. Idempotent. */
  start(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const connection = this.#options.connections.take(this.search());
    if (connection === undefined) this.#update();
    else this.open(connection);
  }

  /** Closes all links except `spared`, without calling a hook. `start` begins again. */
  stop(spared?: Owner): void {
    const all = this.#all;
    this.#isRunning = false;
    this.#all = [];
    this.#current = this.#wanted = this.#startedAt = this.#refusals = undefined;
    for (const owner of all) if (owner !== spared) owner.link.close();
    this.#options.connections.update(this);
  }

  /** Closes all links, and opens a new one on the connection of `link`. */
  restart({ connection }: Link): void {
    const release = connection.hold();
    this.stop();
    this.#isRunning = true;
    this.open(connection);
    release();
  }

  /** Moves to `member` once a link to it is ready and serving, even from a serving link. Cancels an earlier move. */
  moveTo(member: string): void {
    if (this.#wanted?.link.member === member) return;
    this.#remove(this.#wanted);
    if (member !== this.#current?.link.member) this.open(this.#options.connections.to(member), 'move');
  }

  /** Records a successful request, so that the next failure reconnects immediately. */
  resetBackoff(link = this.#current?.link): void {
    this.#failures = 0;
    this.#refusals = undefined;
    if (link !== undefined) this.#options.connections.succeeded(link.connection);
  }

  search(): Search<ManagedConnection> | undefined {
    if (!this.#isRunning || this.#isLoggingIn) {
      this.#startedAt = undefined;
      return undefined;
    }
    const serving = this.#all.find((owner) => this.#isServing(owner));
    if (serving !== undefined) {
      // A handshake only pauses the search. A learner sends a heartbeat before it refuses a session, and a search that
      // restarted each time would never reach the addresses that it tries last.
      if (serving.link.isReady || !serving.expectsReply()) this.#startedAt = undefined;
      return undefined;
    }
    const attempts = this.#all.map(({ link }) => link);
    this.#startedAt ??= this.#options.clock.now();
    return {
      attempts,
      startedAt: this.#startedAt,
      waitingSince: attempts.reduce((latest, link) => Math.max(latest, link.progressAt), this.#startedAt),
      hadHeartbeats: this.#hadHeartbeats,
      delayMsMax: this.#hooks.delayMsMax?.(attempts.length > 0),
      leaseDialAt: this.#hooks.leaseDialAt?.(),
      blocksCalls: this.#hooks.blocksCalls,
      refusals: this.#refusals,
      rank: this.#hooks.rank ?? (() => 0),
    };
  }

  open(connection: ManagedConnection, purpose?: 'move' | 'repeat'): void {
    const { connections, tokens, identity, clock } = this.#options;
    const { method, metadata } = this.#hooks;
    const openedAt = clock.now();
    const credentials = tokens.metadata();
    const link = new Link({
      method,
      clock,
      connections,
      connection,
      metadata: { ...credentials, ...identity, ...metadata },
      isRepeat: purpose === 'repeat',
      timeoutRounds: Math.floor(this.#openTimeouts / connections.rotation.configured.length),
      // A candidate on etcd sends nothing, so it can replace only a link that has failed.
      hasAlternative: () =>
        !this.#hadHeartbeats && this.#all.some(({ link }) => link.isReady && link.connection.phase === 'established'),
      onChange: () => this.#update(),
      onEnd: (end) => this.#onEnd(owner, end, openedAt, credentials['token']),
    });
    const owner = this.#hooks.create(link);
    link.reader = owner;
    this.#all = [...this.#all, owner];
    if (purpose === 'move') this.#wanted = owner;
    this.#hooks.onOpened?.(owner);
    this.#makeRoom();
    this.#update();
  }

  /**
   * Closes a link if there are too many, preferably a second one to the same member. It spares the oldest unanswered
   * link, whose handshake may only be slow.
   */
  #makeRoom(): void {
    const candidates = this.#all.slice(0, -1).filter((owner) => owner !== this.#current);
    if (candidates.length < CANDIDATES_MAX) return;
    const [oldest, next] = candidates.filter(({ link }) => link.state === 'opening');
    const duplicate = candidates.find(({ link }) => this.#isDuplicate(link));
    const evicted = duplicate ?? next ?? candidates.find((owner) => owner !== oldest);
    // The other streams must leave the connection too, or this stream would join them again.
    evicted?.link.connection.retire();
    if (evicted?.link.state === 'opening') evicted.link.fail({ kind: 'left', reason: 'no answer' });
    else this.#remove(evicted);
  }

  #isDuplicate(link: Link): boolean {
    return (
      link.memberId !== undefined &&
      this.#all.some((other) => other.link !== link && other.link.memberId === link.memberId)
    );
  }

  #remove(owner: Owner | undefined): void {
    this.#all = this.#all.filter((other) => other !== owner);
    if (owner === this.#current) this.#current = undefined;
    if (owner === this.#wanted) this.#wanted = undefined;
    if (owner === undefined || owner.link.isClosed) return;
    const { connection } = owner.link;
    owner.link.close();
    // A member spends nothing on a queued handshake whose client has gone.
    if (connection.phase !== 'established' && !connection.hasLinks) connection.retire();
  }

  #onEnd(owner: Owner, end: LinkEnd, openedAt: number, token: string | undefined): void {
    if (!this.#all.includes(owner)) return;
    const { connections, clock } = this.#options;
    const { link } = owner;
    const { connection } = link;
    const wasCurrent = owner === this.#current;
    const code = codeOfEnd(end);
    const isLost =
      connection.isRetired ||
      code === 'STOPPED' ||
      (end.kind === 'status' ? connection.isLostWith(end.status) : end.kind === 'left' && end.code === undefined);
    this.#remove(owner);
    if (isLost) connections.lost(connection, describeEnd(end));
    else if (end.kind !== 'left') connections.rotation.refused(link.member, describeEnd(end));
    if (end.kind === 'left' && link.state === 'opening') this.#openTimeouts += 1;
    this.#hooks.onEnd(owner, end, wasCurrent);
    if (!this.#isRunning) return;
    const hasAwaitedLeader =
      ELECTION_CODES.has(code) && link.state === 'leaderless' && clock.now() - openedAt >= PATIENCE_MS;
    if (code === 'INVALID_AUTH_TOKEN') void this.#replaceToken(connection, token).finally(connection.hold());
    // One link to each member without a leader reports the end of the election at once, despite the backoff.
    else if (hasAwaitedLeader && !this.#isDuplicate(link) && this.search() !== undefined)
      this.open(connection, 'repeat');
    else if (hasAwaitedLeader && this.#isDuplicate(link)) connection.retire();
    else if (!isLost) this.#refused(connection);
    this.#update();
  }

  #refused(connection: ManagedConnection): void {
    const others = this.#refusals?.connections.filter((one) => one !== connection && !one.isRetired) ?? [];
    this.#failures += 1;
    const pauseMs = shortened(reconnectPauseMs(this.#failures, this.#options.random), this.#hooks.delayMsMax?.(false));
    this.#refusals = { connections: [...others, connection], retryAt: this.#options.clock.now() + pauseMs };
  }

  /** Logs in and opens a link on the connection that has rejected `token`, because any other may lead to a bad member. */
  async #replaceToken(connection: ManagedConnection, token: string | undefined): Promise<void> {
    const { tokens } = this.#options;
    if (this.#isLoggingIn) return;
    this.#isLoggingIn = true;
    try {
      if (tokens.metadata()['token'] === token) await tokens.refresh(connection);
    } catch (error) {
      // The search continues with the old token: authentication may have been disabled meanwhile.
      if (this.#isRunning && this.#current === undefined) this.#hooks.onLoginFailed?.(error as QuorateError);
    }
    this.#isLoggingIn = false;
    // If a member also rejects the new token, the other members get their turn.
    if (this.#failures === 0 && !connection.isRetired && this.search() !== undefined) this.open(connection);
    this.#refused(connection);
    this.#update();
  }

  /** Switches to the best link, and starts or ends the search. */
  #update(): void {
    if (!this.#isRunning) return;
    const next = this.#successor();
    if (next !== undefined) this.#switchTo(next);
    if (!this.#isRunning) return;
    this.#hadHeartbeats ||= this.#all.some(({ link }) => link.heartbeat !== undefined);
    if (this.state === 'connected') this.#settle();
    this.#options.connections.update(this);
    this.#hooks.onChange?.();
  }

  #switchTo(next: Owner): void {
    const left = this.#current?.link;
    const reason = left && LINK_PROBLEMS[left.state];
    left?.connection.left(left.state);
    this.#remove(this.#current);
    this.#current = next;
    this.#wanted = undefined;
    this.#options.connections.update(this);
    this.#hooks.onSwitch?.(next, left && reason !== undefined ? { member: left.member, reason } : undefined);
  }

  /** Returns the link that should replace the current one, if any. */
  #successor(): Owner | undefined {
    const rank = ({ link }: Owner): number => RANKS[link.state];
    const ready = this.#all.filter((owner) => owner !== this.#current && owner.link.isReady);
    const [best] = ready.sort((a, b) => rank(b) - rank(a));
    if (best === undefined || this.#current === undefined) return best;
    if (best === this.#wanted && best.link.state === 'serving') return best;
    return rank(best) > Math.max(rank(this.#current), RANKS.opening) ? best : undefined;
  }

  /** Ends a search, because the current link is serving. */
  #settle(): void {
    this.#openTimeouts = 0;
    for (const owner of this.#all) if (owner !== this.#current && owner !== this.#wanted) this.#remove(owner);
  }

  /** A member without heartbeats that has received no request counts as serving, because it has nothing to respond to. */
  #isServing(owner: Owner): boolean {
    const { state, connection } = owner.link;
    if (state !== 'opening') return state === 'serving';
    return !owner.expectsReply() && !(this.#hadHeartbeats && connection.phase !== 'established');
  }
}
