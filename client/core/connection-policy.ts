/**
 * Decides which connection a stream tries next, and when the client dials. `ConnectionManager` reports the events and
 * performs the steps. contributing/adr/0048-one-connection-manager.md gives the reasons.
 *
 * The usual delays rest on guesses about why a connection is silent. One invariant limits the cost of a wrong guess:
 * before the deadline of a lease, a call or `connect`, the client tries a fresh connection (`#deadline`).
 */
import { HEARTBEAT_MS } from '../../common/heartbeats.ts';
import type { Random } from '../lib/random.ts';
import { reconnectPauseMs, shortened } from './backoff.ts';
import type { DialReason, ReuseReason } from './connection-trace.ts';
import { CallDeadlines } from './dial-deadlines.ts';
import type { MemberRotation } from './member-rotation.ts';

/** The wait for a member that may only be slow. After the loss of a member, streams wait one heartbeat interval. */
export const PATIENCE_MS = 1_000;
/** The longest delay between two dials, unless many clients wait for handshakes. */
const DELAY_MS_MAX = 8_000;
/** This long after its recovery, the client forgets a failure. The backoff thus continues across short recoveries. */
const CALM_MS = 10_000;
/** The delays grow once this budget is spent. Until then, a load balancer may just have chosen the bad member again. */
const DIAL_BUDGET = 5;
const GROWTH = 1.5;
/** The cost of a dial that is unlikely to help, because most members fail or a handshake is in progress. */
const UNLIKELY_COST = 4;
/** Beside this many handshakes, only a deadline keeps the dials frequent. They never stop, because a proxy may have lost all. */
const HANDSHAKES_USUAL = 4;
const HANDSHAKE_GROWTH_MAX = 2.5;
/** The backoffs are forgotten beyond this many addresses, as after years of replaced members. */
const ADDRESSES_MAX = 1_000;

/**
 * The state of one gRPC stream. The member reports `serving`, `stopping`, `leaderless` and `lagging`.
 * - `opening`: the member has sent nothing yet.
 * - `silent`: a message is late.
 * - `overdue`: the member is alive, but a response is late.
 * - `congested`: the member is serving, but bulk data on the connection could delay this stream's keepalives.
 */
export type LinkState =
  'serving' | 'congested' | 'stopping' | 'overdue' | 'lagging' | 'opening' | 'leaderless' | 'silent';

/** The states of a connection, best first. An `idle` one is established and has no stream that shows more. */
const HEALTHS = ['serving', 'idle', 'handshaking', 'connecting', 'resolving', 'failing', 'unusable'] as const;
export type Health = (typeof HEALTHS)[number];

export interface ConnectionFacts {
  readonly address: string;
  readonly health: Health;
  readonly hasLinks: boolean;
  /** Whether it accepts no new stream, although its member still serves an earlier one. */
  readonly isDraining?: boolean;
  readonly dialedAt: number;
}

/** A link that does not serve its stream. */
interface Attempt<C> {
  readonly connection: C;
  readonly state: LinkState;
  readonly memberId?: bigint | undefined;
}

/** A stream's search for a serving member. */
export interface Search<C> {
  readonly attempts: readonly Attempt<C>[];
  readonly startedAt: number;
  /** When the search started, or the newest attempt started or first responded. */
  readonly waitingSince: number;
  /** Whether the stream has had a member that sends heartbeats, so that a quick response can be expected. */
  readonly hadHeartbeats?: boolean;
  /** Limits the delays of a stream that has a deadline. */
  readonly delayMsMax?: number | undefined;
  /** When the stream's most urgent lease needs a fresh connection. */
  readonly leaseDialAt?: number | undefined;
  /** Whether the calls in `ConnectionPolicy.calls` wait for this search. */
  readonly blocksCalls?: boolean | undefined;
  /** The open connections that have refused the stream, oldest first, and when they may be tried again. */
  readonly refusals?: { readonly connections: readonly C[]; readonly retryAt: number } | undefined;
  /** Orders the existing connections for this stream: lower is better, and Infinity excludes one. */
  rank?(this: void, connection: C): number;
}

interface Timing {
  readonly at: number;
  readonly reason: DialReason;
}

export interface Dial extends Timing {
  readonly address: string;
  readonly cost: number;
}

/** A dial, or the use of an existing connection, at the monotonic time `at`. */
type Step<C> = Dial | { readonly at: number; readonly reason: ReuseReason; readonly connection: C };

interface AddressState {
  failures: number;
  dialedAt: number;
  /** When the address was last dialed or lost a connection, and the pause that follows. */
  triedAt: number;
  pauseMs: number;
  /** Whether its latest connection has failed before it served. */
  isRefusing: boolean;
}

export class ConnectionPolicy {
  readonly calls = new CallDeadlines();
  readonly #members: MemberRotation;
  readonly #random: Random;
  /** See `Transport.isDirect`. */
  readonly #isDirect: boolean;
  readonly #addresses = new Map<string, AddressState>();
  /** The addresses behind which a member has become silent. */
  readonly #silent = new Set<string>();
  /** The address that has closed a working connection, unless a refusal has since shown that a whole port was down. */
  #crashedBehind: string | undefined;
  #intervalMs = HEARTBEAT_MS;
  #spent = 0;
  /** When a dial last used the budget. Unreachable advertised addresses must not delay the dials of the endpoints. */
  readonly #spentAt = { any: -Infinity, endpoint: -Infinity };
  #lastDialed: string | undefined;
  /** When the client last recovered from a failure, or Infinity while it has not. */
  #recoveredAt = -Infinity;
  /** A random number from 0 to 1 that is drawn again after each dial. */
  #jitter = 0;

  constructor(members: MemberRotation, random: Random, isDirect: boolean) {
    this.#members = members;
    this.#random = random;
    this.#isDirect = isDirect;
  }

  /** The delay of a reaction that all clients of a member share. With many clients, it outlasts an election. */
  get spreadMs(): number {
    return Math.min(DELAY_MS_MAX / 2, this.#intervalMs - HEARTBEAT_MS) * (1 + this.#jitter);
  }

  /** Whether other clients may be waiting for the members, which have many streams or have been hard to reach. */
  get isCrowded(): boolean {
    return this.spreadMs > 0 || this.#spent >= UNLIKELY_COST;
  }

  hasSilentMember(address: string): boolean {
    return this.#silent.has(address);
  }

  /** Records the state of a link, and the heartbeat interval, which grows with the member's number of streams. */
  observed(address: string, state: LinkState, intervalMs: number | undefined, now: number): void {
    if (now - this.#recoveredAt >= CALM_MS) {
      [this.#spent, this.#intervalMs, this.#recoveredAt] = [0, intervalMs ?? this.#intervalMs, now];
      this.#silent.clear();
    }
    this.#intervalMs = Math.max(this.#intervalMs, intervalMs ?? 0);
    if (state !== 'silent') return;
    this.#silent.add(address);
    this.#recoveredAt = Infinity;
  }

  /** Records that all streams are served. */
  served(now: number): void {
    this.#recoveredAt = Math.min(this.#recoveredAt, now);
  }

  /** Records the first successful request on a connection. */
  succeeded(address: string): void {
    const state = this.#stateOf(address);
    state.failures = 0;
    state.isRefusing = false;
  }

  lost(
    { address, hasServed, dialedAt, phase }: ConnectionFacts & { hasServed: boolean; phase: string },
    now: number,
  ): void {
    const wasRefused = phase === 'closed' && now - dialedAt < PATIENCE_MS;
    if (hasServed) this.#crashedBehind = address;
    else if (wasRefused && this.#members.configured.includes(address)) this.#crashedBehind = undefined;
    const state = this.#stateOf(address);
    state.failures += 1;
    state.triedAt = now;
    state.pauseMs = reconnectPauseMs(state.failures, this.#random);
    state.isRefusing = !hasServed;
    this.#recoveredAt = Infinity;
  }

  dialed({ address, cost, reason }: Omit<Dial, 'at'>, now: number): void {
    Object.assign(this.#stateOf(address), { dialedAt: now, triedAt: now, pauseMs: 0 });
    if (reason === 'call-deadline') this.calls.dialed(now);
    this.#lastDialed = address;
    this.#jitter = this.#random.below(1_000) / 1_000;
    if (cost === 0) return;
    [this.#spent, this.#spentAt.any, this.#recoveredAt] = [this.#spent + cost, now, Infinity];
    if (this.#members.configured.includes(address)) this.#spentAt.endpoint = now;
  }

  /** Returns the next step of a search, or undefined if it can only wait for its attempts. */
  next<C extends ConnectionFacts>(search: Search<C>, connections: readonly C[], now: number): Step<C> | undefined {
    const { attempts, refusals, rank = (): number => 0 } = search;
    const addresses = this.#eligible(search, connections);
    const isUntried = (one: C): boolean =>
      one.health !== 'unusable' && rank(one) < Infinity && attempts.every(({ connection }) => connection !== one);
    const refusing = refusals?.connections.filter(isUntried) ?? [];
    const unanswered = attempts.filter(({ state }) => state === 'opening');
    // One waiting stream is enough to find out where a further connection leads.
    const isOffered = (one: C): boolean =>
      (unanswered.length === 0 || !isDialing(one)) && (one.hasLinks || addresses.includes(one.address));
    const [existing] = connections
      .filter((one) => isUntried(one) && isOffered(one) && !refusing.includes(one))
      .sort((a, b) => rank(a) - rank(b) || byHealth(a, b));
    const waitedAt = search.waitingSince + this.#stepMs(search);
    const targets = this.#deadlineTargets(search, addresses);
    const deadline = this.#deadline(search, targets, connections, now);
    if (existing !== undefined) {
      const live = attempts.filter(({ state, connection }) => state !== 'silent' && !isDialing(connection));
      const spreadMs = live.length === 0 || existing.health === 'serving' ? 0 : this.#spreadMsFor(search);
      const at = live.some(({ state }) => state === 'opening') ? waitedAt : now;
      const usualAt = Math.max(at, search.waitingSince + spreadMs);
      return { connection: existing, reason: 'untried', at: Math.min(usualAt, deadline?.at ?? Infinity) };
    }
    const dials = this.#dials(search, addresses, connections, refusing.length > 0);
    const steps: Step<C>[] = [...dials];
    const preferred = dials.find(({ address }) => targets.includes(address));
    if (deadline !== undefined && preferred !== undefined) steps.push({ ...preferred, ...deadline });
    if (refusing[0] !== undefined)
      steps.push({
        connection: refusing[0],
        reason: 'stream-refused',
        at: Math.max(unanswered.length > 0 ? waitedAt : now, refusals?.retryAt ?? now),
      });
    return steps.sort((a, b) => Math.max(a.at, now) - Math.max(b.at, now))[0];
  }

  /** Returns when to call `next` again. No event reports the end of a DNS lookup or a handshake. */
  checkAt(search: Search<ConnectionFacts>, connections: readonly ConnectionFacts[], now: number): number {
    const targets = this.#deadlineTargets(search, this.#eligible(search, connections));
    // Every dial starts with a lookup, during which `next` offers no dial for the deadline.
    const dueAt = this.#deadline(search, targets, connections, now)?.at ?? Infinity;
    const stepAt = this.next(search, connections, now)?.at ?? Infinity;
    return Math.min(stepAt, now + PATIENCE_MS, dueAt > now ? dueAt : now + HEARTBEAT_MS);
  }

  /** While an endpoint accepts connections, a deadline must not depend on advertised addresses, which may be unreachable. */
  #deadlineTargets({ attempts }: Search<ConnectionFacts>, eligible: readonly string[]): readonly string[] {
    const { configured } = this.#members;
    return attempts.some(({ connection }) => configured.includes(connection.address)) ? configured : eligible;
  }

  /** Returns when a deadline needs a dial to one of `targets`, whatever the usual delays are. */
  #deadline(
    search: Search<ConnectionFacts>,
    targets: readonly string[],
    all: readonly ConnectionFacts[],
    now: number,
  ): Timing | undefined {
    const { attempts, startedAt, blocksCalls, leaseDialAt = Infinity, delayMsMax = Infinity } = search;
    if (this.#isDirect) return undefined;
    // No connection can succeed in an outage, and the open streams report its end.
    if (this.#isOutage(attempts)) return undefined;
    const dialedAt = Math.max(...targets.map((address) => this.#stateOf(address).dialedAt));
    // A healthy member gets the time to respond to the latest attempt.
    const earliestAt = Math.max(dialedAt, startedAt) + Math.min(HEARTBEAT_MS, delayMsMax);
    const dueAt = blocksCalls === true ? this.calls.dueAt(dialedAt, now) : leaseDialAt;
    if (dueAt === Infinity) return undefined;
    if (dueAt > dialedAt)
      return { reason: blocksCalls === true ? 'call-deadline' : 'lease-deadline', at: Math.max(dueAt, earliestAt) };
    // Until its health check fails, a load balancer keeps choosing a crashed member, and holds those connections.
    const mayBeHeld = (one: ConnectionFacts): boolean => isDialing(one) && one.address === this.#crashedBehind;
    const fresh = all.filter(
      (one) => one.dialedAt >= dueAt && one.health !== 'unusable' && targets.includes(one.address),
    );
    return attempts.length > 0 && fresh.every(mayBeHeld)
      ? { reason: 'lease-retry', at: dialedAt + delayMsMax }
      : undefined;
  }

  /** Returns the configured endpoints, and the advertised addresses if no endpoint leads to a serving member. */
  #eligible({ attempts }: Search<ConnectionFacts>, connections: readonly ConnectionFacts[]): readonly string[] {
    const { configured, advertised } = this.#members;
    const isUseless = (endpoint: string): boolean => {
      if (connections.some(({ address, health }) => address === endpoint && health === 'serving')) return false;
      if (this.#spent >= DIAL_BUDGET) return !this.#isOutage(attempts);
      return this.#stateOf(endpoint).isRefusing && attempts.every(({ connection }) => connection.address !== endpoint);
    };
    return configured.every(isUseless) ? [...configured, ...advertised] : configured;
  }

  /** Returns a dial for each address that may get one, the preferred first. */
  #dials(
    search: Search<ConnectionFacts>,
    addresses: readonly string[],
    all: readonly ConnectionFacts[],
    wasRefused: boolean,
  ): Dial[] {
    const { attempts, waitingSince, refusals, delayMsMax = Infinity } = search;
    const { configured, advertised } = this.#members;
    const handshakes = all.filter(({ address, health }) => health === 'handshaking' && !this.#silent.has(address));
    const hasMember =
      wasRefused || handshakes.length > 0 || attempts.some(({ state }) => state !== 'opening' && state !== 'silent');
    const cost = handshakes.length > 0 || this.#isOutage(attempts) ? UNLIKELY_COST : 1;
    // A second connection would only queue up behind the first one's DNS lookup.
    const open = addresses.filter(
      (address) => !all.some((one) => one.address === address && one.health === 'resolving'),
    );
    const dials = this.#ordered(open, all, search.startedAt).map((address): Dial => {
      const { triedAt, pauseMs, isRefusing } = this.#stateOf(address);
      const isEndpoint = configured.includes(address);
      const isVacant = !all.some((one) => one.address === address && isDialing(one));
      // A new client's endpoints may be stale, so its delay before a further endpoint does not grow.
      const counted =
        isEndpoint && isVacant && search.hadHeartbeats !== true ? Math.min(1, handshakes.length) : handshakes.length;
      // The addresses of one kind share the rate of retries.
      const retryAt = triedAt + shortened(pauseMs, delayMsMax) * (isEndpoint ? configured : advertised).length;
      const dial = (reason: DialReason, at: number, paid = 0): Dial => ({
        address,
        reason,
        cost: paid,
        at: Math.max(at, retryAt),
      });
      if (!hasMember && attempts.length === 0) return dial('no-connection', refusals?.retryAt ?? -Infinity);
      const { reason, delayMs } = this.#dialDelay(search, counted);
      const paidAt = Math.max(waitingSince, this.#spentAt[isEndpoint ? 'endpoint' : 'any']) + delayMs;
      if (isRefusing && isVacant && !hasMember)
        return dial('address-refused', Math.min(waitingSince + this.#stepMs(search), paidAt));
      return dial(reason, paidAt, cost);
    });
    return this.#withTurns(dials, search.startedAt);
  }

  /**
   * Each quick retry of a refusing address restarts the longer delay of the other addresses. An endpoint that the search has
   * not dialed therefore takes the turn of a repeated retry.
   */
  #withTurns(dials: readonly Dial[], startedAt: number): Dial[] {
    const wasDialed = ({ address }: Dial): boolean => this.#stateOf(address).dialedAt >= startedAt;
    const retries = dials.filter((dial) => dial.reason === 'address-refused' && wasDialed(dial));
    const turnAt = retries.reduce((earliest, { at }) => Math.min(earliest, at), Infinity);
    const isSkipped = (dial: Dial): boolean => !wasDialed(dial) && this.#members.configured.includes(dial.address);
    return dials.map((dial) => (isSkipped(dial) ? { ...dial, at: Math.min(dial.at, turnAt) } : dial));
  }

  /** Addresses take turns, but an endpoint follows each advertised address, because those may be stale or unreachable. */
  #ordered(addresses: readonly string[], all: readonly ConnectionFacts[], startedAt: number): readonly string[] {
    const { configured, current } = this.#members;
    if (this.#lastDialed === undefined) return [current];
    const isEndpointsTurn = !configured.includes(this.#lastDialed);
    const kindOf = (address: string): number => Number(isEndpointsTurn && !configured.includes(address));
    const triedAt = (address: string): number =>
      Math.max(
        this.#stateOf(address).triedAt,
        all.some((one) => one.address === address && one.hasLinks && one.isDraining !== true) ? startedAt : -Infinity,
      );
    // The clients of a failed member must not all choose the same successor.
    const shuffled = this.#jitter < 0.5 ? addresses : addresses.toReversed();
    // If every address has links, a search that starts again and again must still reach each of them.
    const byLastTry = (a: string, b: string): number => this.#stateOf(a).triedAt - this.#stateOf(b).triedAt;
    return shuffled.toSorted((a, b) => kindOf(a) - kindOf(b) || triedAt(a) - triedAt(b) || byLastTry(a, b) || 0);
  }

  /** A stopping member spreads its clients' moves itself. */
  #spreadMsFor({ attempts, delayMsMax = Infinity }: Search<unknown>): number {
    return attempts.some(({ state }) => state === 'stopping') ? 0 : Math.min(delayMsMax, this.spreadMs);
  }

  #stepMs({ hadHeartbeats, delayMsMax = Infinity }: Search<unknown>): number {
    return Math.min(PATIENCE_MS, delayMsMax, hadHeartbeats === true ? this.#intervalMs : Infinity);
  }

  /** Returns the reason and the delay of a dial beside other connections. */
  #dialDelay(search: Search<ConnectionFacts>, handshakes: number): { reason: DialReason; delayMs: number } {
    const { attempts, delayMsMax = Infinity } = search;
    const jittered = (ms: number): number => ms * (1 - this.#jitter / 4);
    if (handshakes > 0) {
      const factor = Math.min(GROWTH ** (handshakes - 1), HANDSHAKE_GROWTH_MAX);
      const usualMs = handshakes < HANDSHAKES_USUAL ? PATIENCE_MS * factor : DELAY_MS_MAX;
      // With more clients, the queue is longer, and a further dial of each also adds more to it.
      const crowding = (this.#intervalMs / HEARTBEAT_MS) ** 2;
      return { reason: 'slow-handshake', delayMs: jittered(crowding * Math.min(usualMs, delayMsMax * factor)) };
    }
    const stepMs = this.#stepMs(search);
    const backoffMs = Math.min(DELAY_MS_MAX, stepMs * GROWTH ** Math.max(0, this.#spent - DIAL_BUDGET));
    if (this.#isOutage(attempts)) {
      const outageMs = Math.min(DELAY_MS_MAX, UNLIKELY_COST * backoffMs);
      return { reason: 'outage', delayMs: Math.max(this.spreadMs, jittered(outageMs)) };
    }
    if (this.#spent > 0 || attempts.some(({ state }) => state === 'opening'))
      return { reason: 'still-searching', delayMs: Math.min(delayMsMax, Math.max(stepMs, jittered(backoffMs))) };
    if (attempts.some(({ state }) => state === 'silent')) return { reason: 'member-silent', delayMs: 0 };
    return { reason: 'member-not-serving', delayMs: this.#spreadMsFor(search) };
  }

  /** Returns whether a majority of the members responds without serving. Every quorum includes one of them. */
  #isOutage(attempts: readonly Attempt<unknown>[]): boolean {
    const { size } = new Set(attempts.flatMap(({ state, memberId }) => (state === 'silent' ? [] : (memberId ?? []))));
    return size > 1 && 2 * size > this.#members.memberCount;
  }

  #stateOf(address: string): AddressState {
    const state = this.#addresses.get(address) ?? {
      failures: 0,
      dialedAt: -Infinity,
      triedAt: -Infinity,
      pauseMs: 0,
      isRefusing: false,
    };
    if (this.#addresses.size > ADDRESSES_MAX) this.#addresses.clear();
    this.#addresses.set(address, state);
    return state;
  }
}

export function byHealth(a: ConnectionFacts, b: ConnectionFacts): number {
  return HEALTHS.indexOf(a.health) - HEALTHS.indexOf(b.health);
}

export function isDialing({ health }: ConnectionFacts): boolean {
  return health === 'resolving' || health === 'connecting' || health === 'handshaking';
}
