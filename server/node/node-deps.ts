/** The dependencies of a RaftNode. The server passes real implementations; tests and the simulator pass their own. */
import type { Clock } from '../lib/clock.ts';
import type { HeapAccount } from '../lib/heap-account.ts';
import type { Logger } from '../lib/logger.ts';
import type { Random } from '../lib/random.ts';
import type { Command, Stamp } from '../state/model/command.ts';
import type { Applied } from '../state/model/result.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { LoadedMember, MemberStore } from '../storage/member-store.ts';
import type { NodeOptions } from './options.ts';
import type { PeerTransport } from './ports.ts';

export interface NodeDeps {
  readonly store: MemberStore;
  readonly loaded: LoadedMember;
  /** The state machine as loaded from disk, at the log position `loaded.applied`. */
  readonly machine: StateMachine;
  /** Rebuilds the state machine from the store after a snapshot was installed. */
  readonly rebuild: () => Promise<StateMachine>;
  readonly transport: PeerTransport;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly options: NodeOptions;
  readonly observer?: NodeObserver;
  /** The use of this member's heap. Without it, no write is refused for lack of memory. */
  readonly heap?: HeapAccount | undefined;
}

/** Hooks for collecting statistics about the node. They must not change state or throw. */
export interface NodeObserver {
  /** Called before each command is applied, so that the observer can time it. */
  applying(): void;
  /** Called after a command was applied. `stamp` (session ID and sequence number) is set for session writes. */
  applied(command: Command, applied: Applied, stamp: Stamp | undefined): void;
  /** Called on the leader when a lease is renewed. `leftMs` is the time that the lease had left. */
  renewed(leftMs: number, ttlMs: number): void;
  /** Called on the leader when a lease has expired early because its client disconnected. */
  expiredByDisconnect?(): void;
}
