/**
 * Keeps a long-lived stream on a member that is serving. While no link is serving, it opens further links on new
 * connections. The current link stays in use until a better one is ready, so a false suspicion costs only a connection.
 */
import { BACKOFF_CAP_MS, ReconnectBackoff } from '../../core/backoff.js';
import type { QuorateError } from '../../core/quorate-error.js';
import { QUICK_DIALS, SearchPace } from '../../core/search-pace.js';
import type { Timer } from '../../lib/clock.js';
import type { MemberConnection, Metadata } from '../../transport/transport.js';
import type { CallerOptions, ClientState } from '../caller.js';
import { codeOfEnd, describeEnd, type LinkEnd } from './link-end.js';
import { Link, type LinkReader, type LinkState, OPEN_TIMEOUT_MS } from './link.js';
import { PatientTimer } from './patient-timer.js';

/** The most links that are open beside the current one. */
const CANDIDATES_MAX = 4;
const LOGINS_MAX = 3;
/** The timeout for a first message doubles up to this limit when it has passed on every address. */
const OPEN_TIMEOUT_MS_MAX = 24_000;
/** A link that fails within this time was refused, as opposed to unanswered. */
const QUICK_FAILURE_MS = 500;
/** The pause between the attempts on a refusing endpoint while other links wait. It is the mean of the longest backoff. */
const REFUSED_RETRY_MS = BACKOFF_CAP_MS / 2;
/** After QUICK_DIALS refusals in a row, the connection is replaced once per this many refusals. */
const REFUSALS_PER_CONNECTION = 8;
/** The errors with which a member ends a stream that has waited for a leader. */
const ELECTION_CODES: ReadonlySet<string> = new Set(['NO_LEADER', 'TIMEOUT']);

/** A link replaces one of a lower rank, provided that its member has a leader. */
const RANKS: Readonly<Record<LinkState, number>> = {
  serving: 4,
  overdue: 3,
  lagging: 3,
  opening: 2,
  leaderless: 1,
  silent: 0,
};
const PROBLEMS: Readonly<Record<LinkState, string | undefined>> = {
  serving: undefined,
  overdue: 'the member is not making progress',
  lagging: 'the member does not apply entries in time',
  opening: 'no answer',
  leaderless: 'the member has no leader',
  silent: 'the member stopped responding',
};

/** Chooses the addresses of a Failover. See MemberRotation. */
export interface Rotation {
  readonly current: string;
  readonly addresses: readonly string[];
  readonly isInterleaved?: boolean;
  readonly refusingEndpoint?: string | undefined;
  failed(address: string, reason?: string, isQuick?: boolean): void;
  select(address: string): void;
}

export interface FailoverOptions extends Pick<CallerOptions, 'connectionTo' | 'tokens' | 'clock' | 'random'> {
  readonly rotation: Rotation;
  /**
   * Returns a connection of another pool. A search starts on it if it is established, because a member that all clients
   * dial at once is slow to accept them.
   */
  readonly borrowConnectionTo?: CallerOptions['connectionTo'];
}

export interface LinkOwner extends LinkReader {
  readonly link: Link;
}

export interface FailoverHooks<Owner> {
  readonly method: string;
  readonly metadata?: Metadata | undefined;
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
}

interface OpenOptions {
  readonly isWanted?: boolean;
  /** Whether the link repeats an earlier attempt. Such a link does not postpone the next step of the search. */
  readonly isRetry?: boolean;
  /** An established connection to use instead of the pool's current one. */
  readonly connection?: MemberConnection | undefined;
}

export class Failover<Owner extends LinkOwner> {
  readonly #options: FailoverOptions;
  readonly #hooks: FailoverHooks<Owner>;
  readonly #backoff: ReconnectBackoff;
  readonly #pace: SearchPace;
  readonly #searchTimer: PatientTimer;
  /** The addresses that the current round of the search has dialed. */
  readonly #dialed = new Set<string>();
  #reconnectTimer: Timer | undefined;
  #retryTimer: Timer | undefined;
  /** The open links, oldest first. */
  #all: readonly Owner[] = [];
  #current: Owner | undefined;
  /** The link that `moveTo` has opened. */
  #wanted: Owner | undefined;
  /** When the search began or last opened a link. Undefined while a link is serving. */
  #waitingSince: number | undefined;
  #openTimeouts = 0;
  #refusals = 0;
  #logins = 0;
  #isRunning = false;

  constructor(options: FailoverOptions, hooks: FailoverHooks<Owner>) {
    this.#options = options;
    this.#hooks = hooks;
    this.#backoff = new ReconnectBackoff(options.random);
    this.#pace = new SearchPace(options.random);
    this.#searchTimer = new PatientTimer(options.clock, () => this.#search());
  }

  get current(): Owner | undefined {
    return this.#current;
  }

  get all(): readonly Owner[] {
    return this.#all;
  }

  get state(): Extract<ClientState, 'connected' | 'leaderless' | 'reconnecting'> {
    if (this.#current !== undefined && isServing(this.#current)) return 'connected';
    return this.#current?.link.state === 'leaderless' ? 'leaderless' : 'reconnecting';
  }

  /** Opens the first link. Idempotent. */
  start(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#open();
  }

  /** Closes all links except `spared`, without calling a hook. `start` begins again. */
  stop(spared?: Owner): void {
    const all = this.#all;
    this.#isRunning = false;
    this.#all = [];
    [this.#current, this.#wanted, this.#waitingSince] = [undefined, undefined, undefined];
    this.#searchTimer.stop();
    this.#cancelReconnect();
    this.#retryTimer?.cancel();
    this.#retryTimer = undefined;
    for (const owner of all) if (owner !== spared) owner.link.close();
  }

  /** Closes all links, and opens a new one after the backoff. */
  restart(): void {
    this.stop();
    this.#isRunning = true;
    this.#reconnect();
  }

  /** Moves to `member` once a link to it is ready and serving, even from a serving link. Cancels an earlier move. */
  moveTo(member: string): void {
    if (this.#wanted?.link.member === member) return;
    this.#remove(this.#wanted);
    if (member !== this.#current?.link.member) this.#open(member, { isWanted: true });
  }

  /** Records a successful request, so that the next failure reconnects immediately. */
  resetBackoff(): void {
    this.#backoff.reset();
    this.#refusals = 0;
  }

  #open(
    member = this.#options.rotation.current,
    { isWanted = false, isRetry = false, connection }: OpenOptions = {},
  ): void {
    const { rotation, connectionTo, tokens, clock } = this.#options;
    const { method, metadata } = this.#hooks;
    this.#cancelReconnect();
    this.#makeRoom();
    this.#dialed.add(member);
    const openedAt = clock.now();
    const credentials = tokens.metadata();
    const rounds = Math.floor(this.#openTimeouts / rotation.addresses.length);
    const link = new Link({
      member,
      method,
      clock,
      connection: connection ?? connectionTo(member),
      metadata: { ...credentials, ...metadata },
      openTimeoutMs: Math.min(OPEN_TIMEOUT_MS_MAX, OPEN_TIMEOUT_MS * 2 ** rounds),
      onChange: () => this.#update(),
      onEnd: (end) => this.#onEnd(owner, end, clock.now() - openedAt < QUICK_FAILURE_MS, credentials['token']),
    });
    const owner = this.#hooks.create(link);
    link.reader = owner;
    this.#all = [...this.#all, owner];
    if (isWanted) this.#wanted = owner;
    if (this.#waitingSince !== undefined && !isRetry) this.#waitingSince = openedAt;
    this.#hooks.onOpened?.(owner);
    this.#update();
  }

  /**
   * Closes a link if there are too many, preferably a second one to the same member. It spares the oldest unanswered
   * link, whose handshake may only be slow.
   */
  #makeRoom(): void {
    const candidates = this.#all.filter((owner) => owner !== this.#current);
    if (candidates.length < CANDIDATES_MAX) return;
    const [oldest, next] = candidates.filter(({ link }) => link.state === 'opening');
    const duplicate = candidates.find(({ link }) => this.#isDuplicate(link));
    this.#remove(duplicate ?? next ?? candidates.find((owner) => owner !== oldest));
  }

  #isDuplicate(link: Link): boolean {
    const id = link.heartbeat?.memberId;
    return id !== undefined && this.#all.some((other) => other.link !== link && other.link.heartbeat?.memberId === id);
  }

  #remove(owner: Owner | undefined): void {
    this.#all = this.#all.filter((other) => other !== owner);
    if (owner === this.#current) this.#current = undefined;
    if (owner === this.#wanted) this.#wanted = undefined;
    owner?.link.close();
  }

  #onEnd(owner: Owner, end: LinkEnd, isQuick: boolean, token: string | undefined): void {
    if (!this.#all.includes(owner)) return;
    const { link } = owner;
    const wasCurrent = owner === this.#current;
    const code = codeOfEnd(end);
    this.#remove(owner);
    const { rotation } = this.#options;
    // While other links are open, `#search` decides when to switch from a sole endpoint to the advertised addresses.
    if (rotation.addresses.length > 1 || this.#all.length === 0)
      rotation.failed(link.member, describeEnd(end), isQuick);
    if (!isQuick && link.state === 'opening') this.#openTimeouts += 1;
    this.#hooks.onEnd(owner, end, wasCurrent);
    if (!this.#isRunning) return;
    if (code === 'INVALID_AUTH_TOKEN') this.#replaceToken(link, token);
    else if (ELECTION_CODES.has(code) && !isQuick && link.state === 'leaderless') this.#awaitElection(link);
    else if (code !== 'SESSION_EXPIRED' && code !== 'PERMISSION_DENIED') {
      this.#refusals += 1;
      if (!isQuick || this.#refusals <= QUICK_DIALS || this.#refusals % REFUSALS_PER_CONNECTION === 0)
        link.connection.pooled?.retire();
    }
    this.#update();
  }

  /** Keeps one link to each member without a leader, which reports the end of the election at once, despite the backoff. */
  #awaitElection(link: Link): void {
    if (!this.#isDuplicate(link) && !this.#all.some(isServing))
      this.#open(link.member, { isRetry: true, connection: link.connection });
  }

  /** Logs in on the connection that has rejected `token`, because any other may lead to the bad member. */
  #replaceToken({ member, connection }: Link, token: string | undefined): void {
    const { tokens } = this.#options;
    if (tokens.metadata()['token'] !== token) return this.#reconnect(member);
    if (this.#logins >= LOGINS_MAX) return;
    this.#logins += 1;
    tokens.refresh(member, connection.pooled).then(
      () => {
        this.#logins -= 1;
        // A member that also rejects the new token is not tried a third time.
        this.#reconnect(this.#backoff.failures === 0 ? member : undefined);
      },
      (error: QuorateError) => {
        this.#logins -= 1;
        // The search continues with the old token: authentication may have been disabled meanwhile.
        if (this.#isRunning && this.#current === undefined) this.#hooks.onLoginFailed?.(error);
        this.#update();
      },
    );
  }

  /** Switches to the best link, and starts or ends the search. */
  #update(): void {
    if (!this.#isRunning) return;
    const next = this.#successor();
    if (next !== undefined) this.#switchTo(next);
    if (!this.#isRunning) return;
    for (const { link } of this.#all) this.#pace.intervalMs = link.heartbeat?.intervalMs ?? this.#pace.intervalMs;
    if (this.#current !== undefined && isServing(this.#current)) this.#settle(this.#current);
    this.#schedule();
    this.#hooks.onChange?.();
  }

  #switchTo(next: Owner): void {
    const left = this.#current?.link;
    const reason = left && PROBLEMS[left.state];
    this.#remove(this.#current);
    this.#current = next;
    this.#wanted = undefined;
    this.#options.rotation.select(next.link.member);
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
  #settle(current: Owner): void {
    this.#openTimeouts = 0;
    this.#dialed.clear();
    this.#cancelReconnect();
    if (this.#wanted === undefined) this.#options.rotation.select(current.link.member);
    current.link.connection.pooled?.prefer();
    for (const owner of this.#all) if (owner !== current && owner !== this.#wanted) this.#remove(owner);
  }

  #schedule(): void {
    const now = this.#options.clock.now();
    if (this.#all.some(isServing)) {
      this.#waitingSince = undefined;
      return this.#searchTimer.stop();
    }
    if (this.#waitingSince === undefined) this.#pace.begin(now);
    this.#waitingSince ??= now;
    if (this.#all.length === 0 && this.#logins === 0) return this.#reconnect();
    this.#retryRefusingEndpoint();
    const state = this.#current?.link.state ?? 'opening';
    const isReported = state === 'leaderless' || state === 'lagging';
    const isFirst = this.#pace.dials === 0 && state !== 'opening';
    const delayMs = isFirst ? (isReported ? this.#pace.spreadMs : 0) : this.#pace.delayMs(this.#isOutage);
    const dueAt = this.#waitingSince + Math.min(delayMs, this.#hooks.delayMsMax?.(true) ?? Infinity);
    this.#searchTimer.set(dueAt, delayMs === 0 ? 0 : undefined);
  }

  /**
   * A stale advertised address is silent for seconds, and the search backs off meanwhile. A refusal costs the members
   * nothing, so the sole endpoint is retried at a fixed pace while other links wait for a response.
   */
  #retryRefusingEndpoint(): void {
    const { rotation, clock } = this.#options;
    const member = rotation.refusingEndpoint;
    if (member === undefined || this.#retryTimer !== undefined) return;
    this.#retryTimer = clock.setTimer(() => {
      this.#retryTimer = undefined;
      const isWaiting = this.#all.length > 0 && this.#all.every(({ link }) => link.member !== member);
      if (isWaiting && rotation.refusingEndpoint === member) this.#open(member, { isRetry: true });
    }, REFUSED_RETRY_MS);
  }

  /** Whether the search has reached several members that respond without serving, or all of several addresses. */
  get #isOutage(): boolean {
    const links = this.#all.map(({ link }) => link);
    const ids = links.flatMap(({ state, heartbeat }) => (state === 'silent' ? [] : (heartbeat?.memberId ?? [])));
    const { addresses } = this.#options.rotation;
    const hasLink = (address: string): boolean => links.some(({ member }) => member === address);
    return new Set(ids).size > 1 || (addresses.length > 1 && addresses.every(hasLink));
  }

  /** Opens a link beside those that are not serving, on another connection. */
  #search(): void {
    if (this.#all.some(isServing)) return this.#update();
    const { rotation, clock, connectionTo } = this.#options;
    const isOutage = this.#isOutage;
    const tried = this.#all.find(({ link }) => link.member === rotation.current)?.link;
    // A failure with a reason lets the rotation switch from a sole endpoint to the advertised addresses.
    const isHopeless = this.#pace.dials >= QUICK_DIALS && !isOutage;
    if (tried !== undefined && rotation.isInterleaved !== true)
      rotation.failed(tried.member, isHopeless ? PROBLEMS[tried.state] : undefined, isHopeless);
    for (const { link } of this.#all) link.connection.pooled?.retire();
    const member = this.#nextAddress();
    if (this.#logins > 0) connectionTo(member).pooled?.retire();
    const mayBorrow = this.#pace.dials === 0 && member !== tried?.member;
    const borrowed = mayBorrow ? this.#options.borrowConnectionTo?.(member) : undefined;
    this.#waitingSince = clock.now();
    this.#pace.dialed(this.#waitingSince, isOutage);
    this.#open(member, { connection: (borrowed?.bytesReceived ?? 0) > 0 ? borrowed : undefined });
  }

  /** Each new link to a leaderless member resets the rotation, which alone would never pass that member's neighbor. */
  #nextAddress(): string {
    const { current, addresses } = this.#options.rotation;
    if (this.#current?.link.state !== 'leaderless') return current;
    const untried = [current, ...addresses].find((address) => !this.#dialed.has(address));
    if (untried === undefined) this.#dialed.clear();
    return untried ?? current;
  }

  /** Opens a link after the backoff, unless a link is serving. */
  #reconnect(member?: string): void {
    if (!this.#isRunning || this.#reconnectTimer !== undefined || this.#all.some(isServing)) return;
    const { rotation, clock } = this.#options;
    const pauseMs = Math.min(this.#backoff.failed(rotation.isInterleaved), this.#hooks.delayMsMax?.(false) ?? Infinity);
    this.#searchTimer.stop();
    this.#reconnectTimer = clock.setTimer(() => this.#open(member), pauseMs);
  }

  #cancelReconnect(): void {
    this.#reconnectTimer?.cancel();
    this.#reconnectTimer = undefined;
  }
}

/** A member without heartbeats that has received no request counts as serving, because it has nothing to respond to. */
function isServing(owner: LinkOwner): boolean {
  const { state } = owner.link;
  return state === 'serving' || (state === 'opening' && !owner.expectsReply());
}
