/** Detects deadlocks as cycles in the wait-for graph of lock holders and waiters. */
import { type QueueEntry, type Queue, describeClient } from './grants.ts';

/** An edge of the wait-for graph: `who` waits for a lock that the next client in the cycle holds. */
export interface WaitEdge {
  readonly who: string;
  readonly waitsFor: string;
  /** The name of the awaited lock, without the prefix for its kind, such as mutex or semaphore. */
  readonly name: string;
  /** The name of the awaited lock as the members store it. */
  readonly fullName: Buffer;
  /** The fencing token of the awaited lock's holder. */
  readonly token: number;
  /** The remaining time of that holder, if its lock expires. */
  readonly remainingMs?: number | undefined;
}

export type Deadlock = readonly WaitEdge[];

/** An edge of the wait-for graph, and the identity of the holder that it points to. */
interface Link {
  readonly link: WaitEdge;
  readonly to: string;
}

/** Identifies a client by its owner string, or by its lease if it has none. */
const identityOf = ({ owner, lease }: QueueEntry): string => (owner === '' ? `lease ${lease}` : owner);

/** The most edges of the graph. A semaphore alone can have 100,000: one from each listed waiter to each holder. */
const LINKS_MAX = 50_000;

/**
 * Returns suspected deadlocks. Members report only the first waiters of each queue, and the graph has a limit, so a cycle can be missed. A client
 * may also wait for one lock while it works under another, in which case the cycle resolves by itself.
 */
export function findDeadlocks(queues: readonly Queue[]): readonly Deadlock[] {
  const links = new Map<string, Link[]>();
  // Election candidates and the standby consumers of a feed are not blocked while they wait.
  const blocking = queues.filter(({ kind }) => kind !== 'election' && kind !== 'feed');
  const waiters = new Set(blocking.flatMap(({ waiting }) => waiting.map(identityOf)));
  let count = 0;
  for (const { kind, name, fullName, granted, waiting } of blocking) {
    // Only a holder that itself waits can be part of a cycle.
    const holders = granted.filter((holder) => !holder.isInLockDelay && waiters.has(identityOf(holder)));
    const waitsFor = `${kind} ${name}`;
    for (const waiter of holders.length === 0 ? [] : waiting) {
      if (count >= LINKS_MAX) break;
      const from = identityOf(waiter);
      const who = describeClient(waiter);
      const own = links.getOrInsert(from, []);
      for (const holder of holders) {
        const { token, remainingMs } = holder;
        if (identityOf(holder) !== from)
          own.push({ link: { who, waitsFor, name, fullName, token, remainingMs }, to: identityOf(holder) });
      }
      count += holders.length;
    }
  }
  const done = new Set<string>();
  return [...links.keys()].map((start) => findCycle(start, links, done)).filter((cycle) => cycle !== undefined);
}

/** Finds a cycle by depth-first search from `start`. `done` holds the clients from which no new cycle can be found. */
function findCycle(
  start: string,
  links: ReadonlyMap<string, readonly Link[]>,
  done: Set<string>,
): Deadlock | undefined {
  const path: { readonly at: string; readonly links: Link[]; taken?: WaitEdge }[] = [];
  const places = new Map<string, number>();
  const enter = (at: string): void => {
    places.set(at, path.length);
    path.push({ at, links: [...(links.get(at) ?? [])] });
  };
  if (!done.has(start)) enter(start);
  for (let step = path.at(-1); step !== undefined; step = path.at(-1)) {
    const next = step.links.pop();
    if (next === undefined) {
      done.add(step.at);
      places.delete(step.at);
      path.pop();
      continue;
    }
    step.taken = next.link;
    const place = places.get(next.to);
    if (place !== undefined) {
      for (const { at } of path) done.add(at);
      return path.slice(place).flatMap(({ taken }) => (taken === undefined ? [] : [taken]));
    }
    if (!done.has(next.to)) enter(next.to);
  }
  return undefined;
}

export function deadlockText(deadlock: Deadlock): string {
  return deadlock.map(({ who, waitsFor }) => `${who} waits for ${waitsFor}`).join(', whose holder ');
}
