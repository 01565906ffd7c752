/** The replicated list of cluster members, with their names and URLs. */
import { assert } from '../../common/assert.ts';
import { compareBigints } from '../lib/bytes.ts';
import type { ChangeMemberCommand, PublishMemberCommand } from './model/command.ts';
import type { MemberInfo, MemberRecord } from './model/result.ts';
import { RECOVERY_MARK_ID } from './recovery-mark.ts';

export class MemberTable {
  readonly recoveryRevision: number;
  #sorted: readonly MemberInfo[];
  /** IDs of removed members. An ID must never return, and a removed member may still be running. */
  readonly #removed: Set<bigint>;

  constructor(records: readonly MemberRecord[]) {
    assert(new Set(records.map(({ id }) => id)).size === records.length, 'two members share an id');
    this.#removed = new Set(records.filter(({ isRemoved }) => isRemoved === true).map(({ id }) => id));
    this.#sorted = sorted(records.filter(({ id }) => !this.#removed.has(id)));
    this.#removed.delete(RECOVERY_MARK_ID);
    this.recoveryRevision = records.find(({ id }) => id === RECOVERY_MARK_ID)?.recoveryRevision ?? 0;
  }

  /** Returns the members sorted by ID. A change replaces the array and never mutates it. */
  all(): readonly MemberInfo[] {
    return this.#sorted;
  }

  get removed(): ReadonlySet<bigint> {
    return this.#removed;
  }

  /** Sets a member's name and client URLs. Returns undefined if the member is unknown or was removed. */
  publish({ id, name, clientUrls }: PublishMemberCommand): MemberInfo | undefined {
    const known = this.#sorted.find((member) => member.id === id);
    return known === undefined ? undefined : this.#put({ ...known, name, clientUrls: [...clientUrls] });
  }

  /** Applies a membership change. Returns the changed records: none for an unknown member or a reused ID. */
  change({ change, id, peerUrls, replaces = 0n }: ChangeMemberCommand): readonly MemberRecord[] {
    const known = this.#sorted.find((member) => member.id === id);
    switch (change) {
      case 'add':
      case 'addLearner':
      case 'replace': {
        if (known !== undefined || this.#removed.has(id)) return [];
        const added = { id, name: '', peerUrls: [...peerUrls], clientUrls: [] };
        const gone = change === 'replace' ? this.#remove(replaces) : [];
        return [...gone, this.#put(change === 'addLearner' ? added : { ...added, willVote: true })];
      }
      case 'update':
        return known === undefined ? [] : [this.#put({ ...known, peerUrls: [...peerUrls] })];
      case 'remove':
        return this.#remove(id);
      case 'promote': {
        if (known === undefined) return [];
        const { willVote: _, ...promoted } = known;
        return [this.#put(promoted)];
      }
    }
  }

  #remove(id: bigint): readonly MemberRecord[] {
    const known = this.#sorted.find((member) => member.id === id);
    if (known === undefined) return [];
    this.#removed.add(id);
    this.#sorted = this.#sorted.filter((member) => member.id !== id);
    return [{ ...known, isRemoved: true }];
  }

  #put(member: MemberInfo): MemberInfo {
    this.#sorted = sorted([...this.#sorted.filter(({ id }) => id !== member.id), member]);
    return member;
  }
}

function sorted(members: readonly MemberInfo[]): readonly MemberInfo[] {
  return [...members].sort((a, b) => compareBigints(a.id, b.id));
}
