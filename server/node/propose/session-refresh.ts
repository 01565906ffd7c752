/**
 * Keeps client sessions from expiring while the leader keeps leases through an outage, so that a write in flight has a
 * known outcome afterward. Stopping cluster time would do that too, but would also extend auth tokens and lock-delays.
 */
import { MEMBER } from '../../state/model/caller.ts';
import type { Command } from '../../state/model/command.ts';
import { SESSION_TTL_MS_MAX, SETTLED_WHEN_CLOSED } from '../../state/session/session-limits.ts';
import type { SessionView } from '../../state/session/session-table.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Origin } from '../codec/command-codec.ts';

const ROUND_MS = 1_000;
/** Enough to refresh SESSIONS_MAX sessions within half of their default TTL. */
const SESSIONS_PER_ROUND_MAX = 512;

export interface SessionRefreshDeps {
  readonly raft: Pick<Raft, 'proposeOwn'>;
  readonly sessions: () => SessionView;
  readonly encode: (command: Command, origin: Origin) => Uint8Array;
}

export class SessionRefresh {
  readonly #deps: SessionRefreshDeps;
  /** For each session, its last write and the first refresh since then. */
  readonly #refreshed = new WeakMap<object, { readonly applied: number; readonly since: number }>();
  #nextRoundAt = 0;

  constructor(deps: SessionRefreshDeps) {
    this.#deps = deps;
  }

  /** Refreshes the sessions that have been idle for half of their TTL. Call it only on the leader, during an outage. */
  tick(now: number): void {
    if (now < this.#nextRoundAt) return;
    this.#nextRoundAt = now + ROUND_MS;
    const { raft, encode } = this.#deps;
    const sessions = this.#deps.sessions();
    let count = 0;
    for (const session of sessions.all()) {
      const { info } = session;
      const isClosed = info.settled === SETTLED_WHEN_CLOSED;
      const idleMs = sessions.timeMs - info.contactMs;
      if (isClosed || idleMs < info.ttlMs / 2) continue;
      const first = this.#refreshed.get(session);
      const isFirstSinceWrite = first === undefined || first.applied !== info.applied;
      // Some lease may always be waiting, and the sessions of dead clients must not pile up.
      if (!isFirstSinceWrite && now - first.since > SESSION_TTL_MS_MAX) continue;
      if (isFirstSinceWrite) this.#refreshed.set(session, { applied: info.applied, since: now });
      // Apply records the contact and then rejects the sequence number 0, so the client's numbers stay unused.
      const stamp = { session: info.id, sequence: 0, settled: 0 };
      const { ok } = raft.proposeOwn(encode({ kind: 'void' }, { stamp, caller: MEMBER }));
      count += 1;
      if (!ok || count === SESSIONS_PER_ROUND_MAX) return;
    }
  }
}
