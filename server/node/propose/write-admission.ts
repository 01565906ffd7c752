/**
 * Keeps the leader from appending a command that would exhaust the heap of any member. Every member must apply a
 * committed command, also after a restart, so the NOSPACE alarm alone comes too late for the commands that are already in
 * the log. A refused command is never appended, so members with different heaps and releases still apply the same log.
 */
import type { HeapAccount } from '../../lib/heap-account.ts';
import { memberName } from '../../lib/member-name.ts';
import { guaranteedRoomFor, type HeapLoad, type HeapUse, roomFor } from '../../lib/memory-budget.ts';
import type { Raft } from '../../raft/raft.ts';
import type { EntryId, LogIndex, NodeId, Term } from '../../raft/types.ts';
import { GROWTH_PER_BYTE_MAX, type Growth, growthOf, sumGrowth } from '../../state/command-growth.ts';
import { netGrowthOf } from '../../state/net-growth.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { decodeCommands } from '../codec/entry-batch.ts';
import type { HeapReport, PeerTransport } from '../ports.ts';
import type { Appended } from './conf-changes.ts';
import { isHeapReserved, type Usage } from '../../lib/owners.ts';

export interface WriteAdmissionDeps {
  readonly raft: Pick<Raft, 'id' | 'conf' | 'leader' | 'term' | 'status'>;
  readonly transport: Pick<PeerTransport, 'send'>;
  readonly heap: HeapAccount;
  readonly state: () => { readonly machine: StateMachine; readonly applied: EntryId };
}

/** How often a member reports its heap. It reports to every voter, so that a new leader knows all heaps at once. */
const REPORT_MS = 1_000;
/** The leader ignores an older report, so that a member that is down does not limit the cluster. */
const REPORT_VALID_MS = 10_000;

const HEAP_IN_USE = { ok: false, reason: 'heapInUse' } as const;

/** The growth of an entry that fits. With `isNet`, the memory that the entry frees is subtracted. */
interface Admitted {
  readonly bytes: number;
  readonly isNet: boolean;
}

interface Room {
  readonly member: NodeId;
  readonly limitBytes: number;
  readonly bytes: number;
}

export class WriteAdmission {
  readonly #deps: WriteAdmissionDeps;
  readonly #reports = new Map<NodeId, HeapReport & { readonly at: number }>();
  #reported = { leader: 0n, at: -Infinity };
  /** The growth of the entries that this member has appended in `#term` and not applied yet, oldest first. */
  #unapplied: { readonly index: LogIndex; readonly bytes: number }[] = [];
  #unappliedBytes = 0;
  #term: Term = 0;
  /** The last entry that was admitted by its net growth. */
  #lastNet: EntryId = { term: 0, index: 0 };
  /** The growth of the proposals that wait for room, so that a retry need not decode them again. */
  readonly #waiting = new WeakMap<Uint8Array, Growth>();

  constructor(deps: WriteAdmissionDeps) {
    this.#deps = deps;
  }

  tick(now: number): void {
    const { raft, transport, heap, state } = this.#deps;
    for (const [member, { at }] of this.#reports) if (now - at > REPORT_VALID_MS) this.#reports.delete(member);
    const { leader } = raft;
    if (leader === this.#reported.leader && now - this.#reported.at < REPORT_MS) return;
    this.#reported = { leader, at: now };
    const otherBytes = Math.round(heap.retainedBytes - state().machine.heapBytes);
    for (const to of new Set([...raft.conf.voters, leader]))
      if (to !== 0n && to !== raft.id)
        transport.send(to, { kind: 'heapReport', limitBytes: heap.limitBytes, otherBytes });
  }

  receive(from: NodeId, report: HeapReport, now: number): void {
    this.#reports.set(from, { ...report, at: now });
  }

  /** Whether the rest of some member's heap is reserved for owners that use less than `own`. */
  isHeapReserved(own: Usage): boolean {
    for (const report of this.#reports.values()) if (isHeapReserved(own, this.#loadOf(report))) return true;
    return isHeapReserved(own, this.#deps.heap);
  }

  #loadOf({ limitBytes, otherBytes }: HeapReport): HeapLoad {
    const { heap, state } = this.#deps;
    const { historyBytes, deletingBytes } = heap;
    return { limitBytes, retainedBytes: state().machine.heapBytes + otherBytes, historyBytes, deletingBytes };
  }

  /** Calls `append` if every member has room for the log entry `data`. Otherwise returns why not. */
  admit(data: Uint8Array, append: () => Appended): Appended {
    const growth = this.#growthOf(data);
    if ('ok' in growth) return growth;
    const appended = append();
    if (!appended.ok) return appended;
    if (growth.isNet) this.#lastNet = appended.id;
    if (growth.bytes > 0) {
      this.#unapplied.push({ index: appended.id.index, bytes: growth.bytes });
      this.#unappliedBytes += growth.bytes;
    }
    return appended;
  }

  #growthOf(data: Uint8Array): Admitted | Appended {
    const { heap, state } = this.#deps;
    const pendingBytes = this.#pendingBytes();
    // Most entries fit even in the worst case, and need not be decoded.
    const worstBytes = data.length * GROWTH_PER_BYTE_MAX;
    if (pendingBytes + worstBytes <= Math.min(this.#leastRoom('data').bytes, heap.freeBytes) / 2)
      return { bytes: worstBytes, isNet: false };
    const growth =
      this.#waiting.get(data) ??
      sumGrowth(decodeCommands(data).map(({ command }) => growthOf(command, state().machine)));
    if (growth === undefined) return { bytes: 0, isNet: false };
    const room = this.#leastRoom(growth.use);
    if (growth.bytes > room.bytes) return this.#netGrowthOf(data, room, pendingBytes);
    if (pendingBytes + growth.bytes <= Math.min(room.bytes, growth.use === 'data' ? heap.freeBytes : Infinity))
      return { bytes: growth.bytes, isNet: false };
    this.#waiting.set(data, growth);
    return HEAP_IN_USE;
  }

  /** Decides about an entry that fits only if it also frees memory. */
  #netGrowthOf(data: Uint8Array, room: Room, pendingBytes: number): Admitted | Appended {
    const { raft, state } = this.#deps;
    const { machine, applied } = state();
    const bytes = decodeCommands(data).reduce((sum, { command }) => sum + netGrowthOf(command, machine), 0);
    const roomBytes = Math.max(0, Math.floor(room.bytes));
    if (bytes > roomBytes) {
      const left = `the heap of ${memberName(room.member)} has room for ${roomBytes} of its ${room.limitBytes} bytes`;
      const detail = `the request needs ${bytes} bytes, and ${left}`;
      return { ok: false, reason: 'refused', refusal: { code: 'NO_SPACE', detail } };
    }
    // Such entries are appended one at a time, because several could count on deleting the same keys.
    const { term, index } = this.#lastNet;
    const isAlone = applied.term === raft.term && (term !== raft.term || index <= applied.index);
    return isAlone && (bytes === 0 || pendingBytes + bytes <= roomBytes) ? { bytes, isNet: true } : HEAP_IN_USE;
  }

  /** Returns the growth of the entries that are in the log but not applied. */
  #pendingBytes(): number {
    const { raft, state } = this.#deps;
    const { applied } = state();
    if (this.#term !== raft.term) [this.#term, this.#unapplied, this.#unappliedBytes] = [raft.term, [], 0];
    while ((this.#unapplied[0]?.index ?? Infinity) <= applied.index)
      this.#unappliedBytes -= this.#unapplied.shift()?.bytes ?? 0;
    // A new leader has not counted the entries of earlier leaders. The size of its log stands in for them.
    return this.#unappliedBytes + (applied.term === raft.term ? 0 : raft.status().logBytes);
  }

  #leastRoom(use: HeapUse): Room {
    const { raft, heap, state } = this.#deps;
    const { machine } = state();
    const roomIn = (load: HeapLoad): number =>
      use === 'data' ? roomFor(use, load) : guaranteedRoomFor(use, load, machine.heapBytesOf(use));
    let least: Room = { member: raft.id, limitBytes: heap.limitBytes, bytes: roomIn(heap) };
    for (const [member, report] of this.#reports) {
      const { limitBytes } = report;
      const bytes = roomIn(this.#loadOf(report));
      if (bytes < least.bytes) least = { member, limitBytes, bytes };
    }
    return least;
  }
}
