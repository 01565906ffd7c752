/** Distributes reads that any member can serve across all members, round-robin. */
import { INT32_MAX } from '../../core/numbers.ts';
import { serializableFreshness } from '../../wire/client-frames.ts';
import type { Request } from '../../wire/request.ts';
import { ResponseReader } from '../../wire/response-reader.ts';
import type { LinkOwner } from '../failover/failover.ts';
import type { PendingCall } from '../pending-call.ts';
import { ReadStream, type ReadStreamOptions } from './read-stream.ts';

export class ReadBalancer {
  readonly #options: ReadStreamOptions;
  readonly #members: readonly string[];
  /** The stream of each member that has had its turn, by the index in `#members`. */
  readonly #streams: (ReadStream | undefined)[] = [];
  readonly #hedged = new WeakSet<PendingCall>();
  #index = 0;

  constructor(options: ReadStreamOptions) {
    this.#options = options;
    this.#members = options.rotation.addresses;
  }

  /**
   * Sends the read to the next member in round-robin order. Returns false, without sending, if that member is not
   * connected or is `main`, the member that serves the client's session stream.
   */
  take(call: PendingCall, main: string): boolean {
    this.#index = (this.#index + 1) % this.#members.length;
    const member = this.#members[this.#index] as string;
    if (member === main) return false;
    return (this.#streams[this.#index] ??= new ReadStream(member, this.#options)).take(call);
  }

  /**
   * Also sends serializable reads as unary calls to a member that reports that it has no leader. Such a member cannot resume
   * the session, and on an open stream, the waiting writes may fill the window.
   */
  hedge(streams: readonly LinkOwner[], pending: () => readonly PendingCall[]): void {
    const { connections, tokens, clock, namespaceLength } = this.#options;
    const link = streams.find((one) => one.link.state === 'leaderless')?.link;
    if (link === undefined) return;
    for (const call of pending()) {
      if (call.freshness !== serializableFreshness || this.#hedged.has(call)) continue;
      this.#hedged.add(call);
      const options = { timeoutMs: Math.min(call.deadlineAt - clock.now(), INT32_MAX), metadata: tokens.metadata() };
      connections.guarded(link.connection).unary('/etcdserverpb.KV/Range', call.body, options, (_, response) => {
        if (response === undefined || call.place === 'over') return;
        call.giveUp();
        this.#options.onResponse(call, new ResponseReader(response, namespaceLength));
      });
    }
  }

  /** Closes the extra streams that spread reads across members, because their client session has ended. */
  leaveAll(): void {
    for (const stream of this.#streams) stream?.leave();
  }
}

/** Returns whether any member can serve the request from its local state, so that it can be load-balanced. */
export function isLocalRead({ kind, consistency }: Request<unknown>, seen: number | undefined): boolean {
  if (kind !== 'range' || consistency === undefined || consistency === 'linearizable') return false;
  if (consistency === 'serializable' || (typeof consistency === 'object' && 'maxStalenessMs' in consistency))
    return true;
  return seen !== undefined && (consistency === 'session' || consistency.revision <= seen);
}
