/** Moves a unary call that waits for a handshake to a fresh connection, if that one is established first. */
import { HEARTBEAT_MS } from '../../../common/heartbeats.ts';
import { CALL_DIAL_INTERVAL_MS, freshDialAt } from '../../core/dial-deadlines.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Connection } from '../../transport/transport.ts';
import type { ManagedConnection } from './managed-connection.ts';

/** A connection dials on its first call. This RPC has no side effects, and an error response is enough. */
const HEALTH_CHECK = '/grpc.health.v1.Health/Check';

type Move = (fresh: ManagedConnection) => void;

export class UnaryDials {
  readonly #clock: Clock;
  readonly #dial: (address: string) => ManagedConnection;
  /** The calls that wait for each opening connection, and when the next dial beside it may start. */
  readonly #waiting = new WeakMap<ManagedConnection, { readonly moves: Set<Move>; allowedAt: number }>();

  constructor(clock: Clock, dial: (address: string) => ManagedConnection) {
    this.#clock = clock;
    this.#dial = dial;
  }

  /** Returns `wrap(first)`, whose unary calls can move. A request is still sent at most once. */
  movable(first: ManagedConnection, wrap: (connection: ManagedConnection) => Connection): Connection {
    const inner = wrap(first);
    if (!first.isOpening) return inner;
    const clock = this.#clock;
    const waiting = this.#waiting.get(first) ?? { moves: new Set<Move>(), allowedAt: first.dialedAt + HEARTBEAT_MS };
    this.#waiting.set(first, waiting);
    const dialIfAllowed = (): void => {
      // A second connection would only queue up behind the first one's DNS lookup.
      if (!first.isOpening || first.phase === 'resolving' || clock.now() < waiting.allowedAt) return;
      waiting.allowedAt = clock.now() + CALL_DIAL_INTERVAL_MS;
      const fresh = this.#dial(first.address);
      fresh.unary(HEALTH_CHECK, new Uint8Array(), { timeoutMs: CALL_DIAL_INTERVAL_MS }, () => {
        if (first.isOpening && fresh.phase === 'established') for (const move of waiting.moves) move(fresh);
      });
    };
    const unary: Connection['unary'] = (method, request, options, done) => {
      const { timeoutMs } = options;
      const deadlineAt = clock.now() + timeoutMs;
      const timer = clock.setTimer(dialIfAllowed, freshDialAt(timeoutMs, timeoutMs));
      let target: ManagedConnection | undefined;
      let release: (() => void) | undefined;
      const move: Move = (fresh) => {
        waiting.moves.delete(move);
        [target, release] = [fresh, fresh.hold()];
        cancel();
      };
      waiting.moves.add(move);
      let cancel = inner.unary(method, request, options, (status, response) => {
        timer.cancel();
        waiting.moves.delete(move);
        const rest = { ...options, timeoutMs: Math.max(1, deadlineAt - clock.now()) };
        if (target === undefined || status.wasSent) done(status, response);
        else cancel = wrap(target).unary(method, request, rest, done);
        release?.();
      });
      return () => {
        waiting.moves.delete(move);
        target = undefined;
        cancel();
      };
    };
    return { unary, stream: (...args) => inner.stream(...args), close: () => inner.close() };
  }
}
