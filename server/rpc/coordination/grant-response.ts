/** Converts the member's results to the response messages of the Coordination service. */
import type { BinaryWriter } from '@bufbuild/protobuf/wire';
import {
  GrantMode,
  type GrantAcquireResponse,
  type GrantAwaitResponse,
  GrantDescribeResponse,
  GrantEntry as WireEntry,
  GrantObserveResponse,
  GrantQueue as WireQueue,
  GrantWait,
} from '../../../proto/gen/quorate/v1/coordination.ts';
import { bytesFrom } from '../../lib/bytes.ts';
import {
  type AcquireReply,
  type AwaitReply,
  type GrantReply,
  type ListingTime,
  type QueueReply,
  type QueuesReply,
  type RankedReply,
  lockDelayLeftMsOf,
  remainingMsOf,
} from '../../member/grant-member.ts';
import type { Header } from '../../member/member.ts';
import type { RankedName } from '../../member/grant-ranking.ts';
import type { GrantEntry } from '../../state/model/grant-entry.ts';
import { headerToWire } from '../kv/kv-response.ts';
import { encodeWith } from '../framing/codec.ts';

export function acquireToWire(reply: AcquireReply): GrantAcquireResponse {
  return { place: BigInt(reply.place), ...grantToWire(reply) };
}

export function awaitToWire(reply: AwaitReply): GrantAwaitResponse {
  return { wanted: reply.isWanted, rolledBack: reply.isRolledBack, ...grantToWire(reply) };
}

function grantToWire({ header, token, slots, change, holder = '' }: GrantReply) {
  return { header: headerToWire(header), token: BigInt(token), slots: [...slots], change: BigInt(change), holder };
}

/** Protobuf tags: the field number and wire type 2 (length-delimited). */
const tags = { queue: (2 << 3) | 2, waits: (4 << 3) | 2, granted: (3 << 3) | 2, waiting: (4 << 3) | 2 } as const;
/** An upper bound for the tags, lengths and integers of an encoded holder or waiter. */
const ENTRY_OVERHEAD_BYTES = 128;

/** Estimates the encoded size of these locks. A holder of several locks is repeated for each. */
export function bytesOfQueues(queues: readonly QueueReply[]): number {
  let bytes = 0;
  for (const { granted, waiting } of queues) {
    for (const { attempt, owner, metadata, value, names } of [...granted, ...waiting]) {
      bytes += ENTRY_OVERHEAD_BYTES + attempt.length + owner.length + metadata.length + value.length;
      for (const name of names) bytes += name.length;
    }
  }
  return bytes;
}

/** Encodes the entries one by one, because their messages would take more heap than the locks themselves. */
export function encodeDescribe({ header, queues, more, time, last }: QueuesReply & Partial<RankedReply>): Buffer {
  return encodeWith((to) => {
    const none = GrantDescribeResponse.create();
    GrantDescribeResponse.encode({ ...none, header: headerToWire(header) }, to);
    for (const queue of queues) writeQueue(to, queue, time);
    GrantDescribeResponse.encode({ ...none, more }, to);
    const moreWaits = writeWaits(to, queues);
    GrantDescribeResponse.encode({ ...none, moreWaits, next: pageToWire(last) }, to);
  });
}

export function encodeObserve(header: Header, queue: QueueReply, time: ListingTime): Buffer {
  return encodeWith((to) => {
    GrantObserveResponse.encode({ header: headerToWire(header), queue: undefined }, to);
    writeQueue(to, queue, time);
  });
}

const NO_PAGE = Buffer.alloc(0);

/** Encodes the cursor for the next page of a lock listing, from this page's last entry. `pageFrom` decodes it. */
function pageToWire(last: RankedName | undefined): Buffer {
  return last === undefined ? NO_PAGE : Buffer.concat([Buffer.from(`${last.rank} `), bytesFrom(last.name)]);
}

const WAITS_MAX = 10_000;

/**
 * Writes the edges of the wait-for graph: one from each waiter of a lock to each holder of that lock. Returns whether
 * there are more than WAITS_MAX.
 */
function writeWaits(to: BinaryWriter, queues: readonly QueueReply[]): boolean {
  let count = 0;
  for (const { name, granted, waiting } of queues) {
    for (const { attempt, owner } of waiting) {
      for (const holder of granted) {
        if (count === WAITS_MAX) return true;
        count += 1;
        const wait = { name: bytesFrom(name), attempt, owner, holder: holder.attempt, holderOwner: holder.owner };
        GrantWait.encode(wait, to.uint32(tags.waits).fork()).join();
      }
    }
  }
  return false;
}

/** Writes a lock as field 2, which is its number in the responses of both Describe and Observe. */
function writeQueue(to: BinaryWriter, queue: QueueReply, time: ListingTime): void {
  const { name, change, waitingCount, grantedCount } = queue;
  const head = { name: bytesFrom(name), change: BigInt(change), granted: [], waiting: [], waitingCount, grantedCount };
  WireQueue.encode(head, to.uint32(tags.queue).fork());
  for (const list of ['granted', 'waiting'] as const)
    for (const entry of queue[list]) WireEntry.encode(entryToWire(entry, time), to.uint32(tags[list]).fork()).join();
  to.join();
}

function entryToWire(entry: GrantEntry, { timeMs, estimatedMs }: ListingTime): WireEntry {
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
    remainingMs: remainingMsOf(entry, estimatedMs),
    lockDelayMs: entry.lockDelayMs || undefined,
    lockDelayLeftMs: lockDelayLeftMsOf(entry, estimatedMs),
  };
}
