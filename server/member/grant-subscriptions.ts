/**
 * Reports when a lock request is granted, wanted or lost, from this member's local state. A subscription listens to its
 * own request, so a change of a lock costs the same with any number of waiters.
 */
import type { ByteString } from '../lib/bytes.ts';
import type { RaftNode } from '../node/raft-node.ts';
import type { Action } from '../state/auth/authorize.ts';
import type { GrantView } from '../state/grant/grant-table.ts';
import type { Caller } from '../state/model/caller.ts';
import { type GrantEntry, hasToken } from '../state/model/grant-entry.ts';

export interface AwaitRequest {
  readonly attempt: string;
  readonly name: ByteString;
  /**
   * The cluster-wide count of lock changes, from the acquire response. A member whose own count is lower may not have
   * applied the acquire request yet, or its cluster has lost data.
   */
  readonly change: number;
  /** The fencing token that the client had received at `change`. Absent while the client waits. */
  readonly token?: number;
  /** The awaited event: the lock is acquired (`granted`), gets a waiter while held (`wanted`), or is `lost`. */
  readonly until: 'granted' | 'wanted' | 'lost';
}

/** `dropped` means that a long poll must decide: the local state is too old or rolled back, or permission is missing. */
export type SubscriptionEnd = 'lost' | 'dropped' | { readonly entry: GrantEntry; readonly holder: string };

/** The holder of a lock before the command that is being applied. Traces link a waiter to that holder. */
interface LastHolder {
  attempt: string;
  waiters: number;
  readonly stop: () => void;
}

const noop = (): void => undefined;

export class GrantSubscriptions {
  readonly #node: RaftNode;
  readonly #lastHolders = new Map<ByteString, LastHolder>();

  constructor(node: RaftNode) {
    this.#node = node;
  }

  /** Calls `onEnd` once, possibly before it returns. Returns a function that cancels a subscription before its end. */
  add(request: AwaitRequest, caller: Caller, onEnd: (end: SubscriptionEnd) => void): () => void {
    const { attempt, name, until } = request;
    const { stateListeners, machine } = this.#node;
    const { place = 0, names = [] } = machine.grants.find(attempt) ?? {};
    const first = this.#endOf(request, place, caller);
    if (first !== undefined) {
      onEnd(first);
      return noop;
    }
    const check = (): void => {
      const end = this.#endOf(request, place, caller);
      if (end === undefined) return;
      cancel();
      onEnd(end);
    };
    const stops = [stateListeners.onGrants(place, check), stateListeners.onAuth(check)];
    if (until === 'wanted') for (const held of names) stops.push(stateListeners.onGrants(held, check));
    if (until === 'granted') stops.push(this.#trackHolder(name));
    const cancel = (): void => {
      for (const stop of stops.splice(0)) stop();
    };
    return cancel;
  }

  #endOf(
    { attempt, name, change, until, token }: AwaitRequest,
    place: number,
    caller: Caller,
  ): SubscriptionEnd | undefined {
    const { machine } = this.#node;
    const isAllowed = (action: Action): boolean => machine.authorize(caller, action) === undefined;
    if (!isFresh(this.#node, change)) return 'dropped';
    if (!isAllowed({ kind: 'awaitGrant', attempt, name })) return 'dropped';
    const entry = machine.grants.find(attempt);
    if (entry?.place !== place) return 'lost';
    if (lacksToken(entry, token)) return 'dropped';
    if (!hasHappened(until, machine.grants, entry)) return undefined;
    if (until === 'wanted') return { entry, holder: '' };
    const holder = this.#lastHolders.get(name)?.attempt ?? '';
    const isVisible = holder !== attempt && isAllowed({ kind: 'readGrants', key: name, rangeEnd: '' });
    return { entry, holder: isVisible ? holder : '' };
  }

  /** Remembers the holder of `name` until the returned function is called. All waiters of a lock share one listener. */
  #trackHolder(name: ByteString): () => void {
    const read = (): string => this.#node.machine.grants.queue(name)?.firstHolder?.attempt ?? '';
    const last: LastHolder = this.#lastHolders.get(name) ?? {
      attempt: read(),
      waiters: 0,
      stop: this.#node.stateListeners.onGrants(name, () => {
        last.attempt = read();
      }),
    };
    this.#lastHolders.set(name, last);
    last.waiters += 1;
    return () => {
      last.waiters -= 1;
      if (last.waiters > 0) return;
      last.stop();
      this.#lastHolders.delete(name);
    };
  }
}

/** Whether the member is serving and has applied at least `change` changes, counted over all locks. */
export function isFresh({ isServing, machine }: RaftNode, change: number): boolean {
  return isServing && machine.grants.clock.changes >= change;
}

/** Whether a request that its client holds with `token` is waiting, or was granted with another token. */
export function lacksToken(entry: GrantEntry, token: number | undefined): boolean {
  return token !== undefined && (entry.token === 0 || !hasToken(entry, token));
}

/** Whether the awaited event has happened to a request that still exists. */
export function hasHappened(until: AwaitRequest['until'], grants: GrantView, entry: GrantEntry): boolean {
  return until === 'wanted' ? isWanted(grants, entry) : until === 'granted' && entry.token > 0;
}

/** Whether a request holds its locks, and another request waits for one of them. */
export function isWanted(grants: GrantView, { token, names }: Pick<GrantEntry, 'token' | 'names'>): boolean {
  return token > 0 && names.some((name) => grants.queue(name)?.waiting[0] !== undefined);
}
