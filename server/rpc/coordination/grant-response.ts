/** Converts the member's results to the response messages of the Coordination service. */
import {
  GrantMode,
  type GrantAcquireResponse,
  type GrantAwaitResponse,
  type GrantDescribeResponse,
  type GrantEntry as WireEntry,
  type GrantQueue as WireQueue,
  type GrantWait,
} from '@quorate/proto/quorate/v1/coordination.js';
import { bytesFrom } from '../../lib/bytes.js';
import type { AcquireReply, AwaitReply, QueuesReply, GrantReply, QueueReply } from '../../member/grant-member.js';
import type { RankedName } from '../../member/grant-ranking.js';
import type { GrantEntry } from '../../state/model/grant-entry.js';
import { headerToWire } from '../kv/kv-response.js';

export function acquireToWire({ place, ...result }: AcquireReply): GrantAcquireResponse {
  return { ...grantToWire(result), place: BigInt(place) };
}

export function awaitToWire({ isWanted, ...result }: AwaitReply): GrantAwaitResponse {
  return { ...grantToWire(result), wanted: isWanted };
}

function grantToWire({ header, token, slots, change, holder = '' }: GrantReply) {
  return { header: headerToWire(header), token: BigInt(token), slots: [...slots], change: BigInt(change), holder };
}

export function describeToWire({ header, queues, more, timeMs }: QueuesReply): GrantDescribeResponse {
  return {
    header: headerToWire(header),
    queues: queues.map((queue) => queueToWire(queue, timeMs)),
    more,
    ...waitsIn(queues),
    next: NO_PAGE,
  };
}

const NO_PAGE = Buffer.alloc(0);

/** Encodes the cursor for the next page of a lock listing, from this page's last entry. `pageFrom` decodes it. */
export function pageToWire(last: RankedName | undefined): Buffer {
  return last === undefined ? NO_PAGE : Buffer.concat([Buffer.from(`${last.rank} `), bytesFrom(last.name)]);
}

const WAITS_MAX = 10_000;

/** Returns the edges of the wait-for graph: one from each waiter of a lock to each holder of that lock. */
function waitsIn(queues: readonly QueueReply[]): Pick<GrantDescribeResponse, 'waits' | 'moreWaits'> {
  const waits: GrantWait[] = [];
  for (const { name, granted, waiting } of queues) {
    for (const { attempt, owner } of waiting) {
      for (const holder of granted) {
        if (waits.length === WAITS_MAX) return { waits, moreWaits: true };
        waits.push({
          name: bytesFrom(name),
          attempt,
          owner,
          holder: holder.attempt,
          holderOwner: holder.owner,
        });
      }
    }
  }
  return { waits, moreWaits: false };
}

export function queueToWire({ name, change, granted, waiting, ...counts }: QueueReply, timeMs: number): WireQueue {
  return {
    name: bytesFrom(name),
    change: BigInt(change),
    granted: granted.map((entry) => entryToWire(entry, timeMs)),
    waiting: waiting.map((entry) => entryToWire(entry, timeMs)),
    waitingCount: counts.waitingCount,
    grantedCount: counts.grantedCount,
  };
}

function entryToWire(entry: GrantEntry, timeMs: number): WireEntry {
  const { attempt, owner, lease, weight, capacity, priority } = entry;
  return {
    attempt,
    names: entry.names.map(bytesFrom),
    owner,
    lease,
    mode: entry.mode === 'exclusive' ? GrantMode.EXCLUSIVE : GrantMode.SHARED,
    weight,
    capacity,
    priority,
    metadata: bytesFrom(entry.metadata),
    value: bytesFrom(entry.value),
    place: BigInt(entry.place),
    token: BigInt(entry.token),
    tokens: entry.tokens,
    slots: [...entry.slots],
    ageMs: BigInt(Math.max(0, timeMs - (entry.token > 0 ? entry.grantedMs : entry.cameMs))),
    isBar: entry.barsUntilMs > 0,
  };
}
