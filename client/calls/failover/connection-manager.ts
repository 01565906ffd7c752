/** Owns all connections of a client, and gives them to the streams that search for a member, as ConnectionPolicy decides. */
import { byHealth, ConnectionPolicy, type Dial, isDialing, type Search } from '../../core/connection-policy.ts';
import type { ConnectionTrace } from '../../core/connection-trace.ts';
import type { MemberRotation } from '../../core/member-rotation.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Random } from '../../lib/random.ts';
import type { Connection, Transport } from '../../transport/transport.ts';
import { ManagedConnection } from './managed-connection.ts';
import { PatientTimer } from './patient-timer.ts';
import { UnaryDials } from './unary-dials.ts';

/** Calls share a failed connection until it has this age, so that their retries do not dial once each. */
const REPLACE_AFTER_MS = 500;

/** A stream that needs a connection. */
export interface Seeker {
  /** Keepalives get a new connection first. The client counts as served while only `optional` seekers search. */
  readonly priority: 'keepalive' | 'normal' | 'optional';
  /** Returns undefined if the seeker needs no further connection. */
  search(): Search<ManagedConnection> | undefined;
  open(connection: ManagedConnection): void;
}

export interface ConnectionManagerOptions {
  readonly transport: Transport;
  readonly rotation: MemberRotation;
  readonly clock: Clock;
  readonly random: Random;
  /** Receives each dial and each reuse of a connection. */
  readonly onStep?: (step: ConnectionTrace) => void;
  /** Adds the cluster guard to a connection. */
  readonly guarded?: (connection: ManagedConnection) => Connection;
}

export class ConnectionManager {
  readonly policy: ConnectionPolicy;
  readonly rotation: MemberRotation;
  readonly guarded: (connection: ManagedConnection) => Connection;
  readonly #options: ConnectionManagerOptions;
  readonly #timer: PatientTimer;
  readonly #unaryDials: UnaryDials;
  readonly #seekers = new Set<Seeker>();
  /** The last event of each connection, because all streams of a connection report the same event. */
  readonly #reported = new WeakMap<ManagedConnection, 'succeeded' | 'lost'>();
  /** The open connections, oldest first. */
  #connections: readonly ManagedConnection[] = [];
  #expectsHeartbeats = false;
  #isClosed = false;

  constructor(options: ConnectionManagerOptions) {
    this.#options = options;
    this.rotation = options.rotation;
    this.guarded = options.guarded ?? ((connection) => connection);
    this.policy = new ConnectionPolicy(options.rotation, options.random, options.transport.isDirect === true);
    this.#timer = new PatientTimer(options.clock, () => this.#serveAll());
    this.#unaryDials = new UnaryDials(options.clock, (address) =>
      this.#dial({ address, cost: 0, reason: 'call-deadline' }),
    );
  }

  /** Whether no stream lacks a serving member, so that the client may dial for an optimization or a probe. */
  get isServed(): boolean {
    for (const { priority } of this.#seekers) if (priority !== 'optional') return false;
    return true;
  }

  /** Sets whether heartbeats check the connections. If they turn out not to, new connections rely on the transport. */
  expectHeartbeats(isExpected: boolean): void {
    if (this.#expectsHeartbeats && !isExpected) for (const connection of this.#connections) connection.retire();
    this.#expectsHeartbeats = isExpected;
  }

  /** Returns the best connection to `address`, for a call that has chosen its member. */
  to(address: string): ManagedConnection {
    // The transport would redial a failed connection by itself, and fail every call for as long as that dial hangs.
    for (const one of this.#connections)
      if (
        one.address === address &&
        one.phase === 'closed' &&
        this.#options.clock.now() - one.dialedAt >= REPLACE_AFTER_MS
      )
        one.retire();
    const open = this.#openTo(address);
    const best = open.find((one) => !one.isSuspect || one.phase !== 'handshaking');
    // Behind a load balancer, a stalled handshake may have reached a frozen member. The oldest one is left to finish.
    if (best === undefined) for (const one of open.slice(1)) if (one.calls === 0) one.retire();
    return best ?? this.#dial({ address, cost: 0, reason: 'chosen-address' });
  }

  /** Like `to`, but a unary call also tries a fresh connection before its deadline. `wrap` prepares either connection. */
  forCall(address: string, wrap = (connection: ManagedConnection): Connection => connection): Connection {
    return this.#unaryDials.movable(this.to(address), wrap);
  }

  /** Records the deadline of a call that waits for the session or for a login. */
  needBy(deadlineAt: number): void {
    if (this.policy.calls.add(deadlineAt, this.#options.clock.now()))
      for (const seeker of this.#seekers) this.update(seeker);
  }

  /** Returns whether a call on `connection` has reached a member that is not known to be bad. */
  isLive({ phase, health, address }: ManagedConnection): boolean {
    return phase === 'established' && health !== 'failing' && !this.policy.hasSilentMember(address);
  }

  /** Returns the next connection for `search`, or undefined if the search must wait. */
  take(search: Search<ManagedConnection> | undefined): ManagedConnection | undefined {
    const now = this.#options.clock.now();
    const step = search && this.policy.next(search, this.#connections, now);
    if (step === undefined || step.at > now) return undefined;
    if (!('connection' in step)) return this.#dial(step);
    this.#options.onStep?.({ kind: 'reuse', address: step.connection.address, reason: step.reason });
    return step.connection;
  }

  /** Schedules the next step for `seeker`, whose search may have started, changed or ended. */
  update(seeker: Seeker): void {
    const now = this.#options.clock.now();
    const search = this.#isClosed ? undefined : seeker.search();
    if (search !== undefined) {
      this.#seekers.add(seeker);
      if (this.#timer.dueAt > now) this.#schedule(search, now);
    } else if (this.#seekers.delete(seeker) && this.#seekers.size === 0) this.#timer.stop();
    if (this.isServed) this.policy.served(now);
  }

  /** Records a successful request, so that the loss of `connection` is followed by a dial at once. */
  succeeded(connection: ManagedConnection): void {
    if (this.#reported.has(connection)) return;
    this.#reported.set(connection, 'succeeded');
    this.policy.succeeded(connection.address);
  }

  lost(connection: ManagedConnection, reason: string): void {
    if (this.#reported.get(connection) !== 'lost') {
      // A connection outlives its streams' timeouts while it waits for DNS.
      if (connection.phase !== 'resolving') this.#reported.set(connection, 'lost');
      this.rotation.failed(connection.address, reason);
      this.policy.lost(connection, this.#options.clock.now());
    }
    connection.retire();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.stop();
    for (const connection of this.#connections) this.#close(connection);
  }

  #schedule(search: Search<ManagedConnection>, now: number): void {
    const at = this.policy.checkAt(search, this.#connections, now);
    if (at <= now) this.#timer.set(now, 0);
    else if (at < this.#timer.dueAt) this.#timer.set(at);
  }

  #serveAll(): void {
    const all = [...this.#seekers];
    const keepalives = all.filter(({ priority }) => priority === 'keepalive');
    for (const seeker of new Set([...keepalives, ...all])) {
      const connection = this.take(seeker.search());
      if (connection !== undefined) seeker.open(connection);
    }
    for (const seeker of all) this.update(seeker);
  }

  #dial({ address, cost, reason }: Omit<Dial, 'at'>): ManagedConnection {
    const { transport, clock } = this.#options;
    const connection = new ManagedConnection(
      address,
      transport.connect(address, { expectsHeartbeats: this.#expectsHeartbeats }),
      {
        clock,
        onLink: (state, heartbeat) => this.policy.observed(address, state, heartbeat?.intervalMs, clock.now()),
        onChange: () => {
          this.#closeUnused(address);
          for (const seeker of this.#seekers) this.update(seeker);
        },
      },
    );
    this.#connections = [...this.#connections, connection];
    this.rotation.dialed.add(address);
    this.policy.dialed({ address, cost, reason }, connection.dialedAt);
    // A retry can still arrive after `close`. Give it a closed connection, so that it fails.
    if (this.#isClosed) this.#close(connection);
    else this.#options.onStep?.({ kind: 'dial', address, reason });
    return connection;
  }

  /** Returns the connections to `address`, best first. Calls must not follow the keepalives that have left bulk data. */
  #openTo(address: string): readonly ManagedConnection[] {
    const bulk = ({ hasBulk, health }: ManagedConnection): number =>
      Number(hasBulk && (health === 'serving' || health === 'idle'));
    return this.#connections
      .filter((one) => one.address === address && !one.isRetired)
      .sort((a, b) => bulk(b) - bulk(a) || byHealth(a, b));
  }

  /** Of the connections without calls, an address keeps its best one, and one without bulk data for keepalives. */
  #closeUnused(address: string): void {
    const open = this.#openTo(address);
    const [best] = open;
    const kept =
      best !== undefined && isDialing(best) ? open.filter(isDialing) : [best, open.find((one) => !one.hasBulk)];
    for (const one of this.#connections)
      if (one.address === address && one.calls === 0 && !kept.includes(one)) this.#close(one);
  }

  #close(connection: ManagedConnection): void {
    if (!this.#connections.includes(connection)) return;
    this.#connections = this.#connections.filter((one) => one !== connection);
    connection.close();
  }
}
