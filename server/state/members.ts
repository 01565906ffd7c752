/** The members as the replicated state knows them: who they are and where their clients reach them. */
import { assert } from '../lib/assert.js';
import { compareBigints } from '../lib/bytes.js';
import type { ChangeMemberCommand, PublishMemberCommand } from './model/command.js';
import type { MemberInfo, MemberRecord } from './model/result.js';

export class MemberTable {
  #sorted: readonly MemberInfo[];
  /** They never come back, and may not know that they were removed. */
  readonly #removed: Set<bigint>;

  constructor(records: readonly MemberRecord[]) {
    assert(new Set(records.map(({ id }) => id)).size === records.length, 'two members share an id');
    this.#removed = new Set(records.filter(({ isRemoved }) => isRemoved === true).map(({ id }) => id));
    this.#sorted = sorted(records.filter(({ id }) => !this.#removed.has(id)));
  }

  /** Sorted by id. The list never changes; a change makes a new one. */
  all(): readonly MemberInfo[] {
    return this.#sorted;
  }

  get removed(): ReadonlySet<bigint> {
    return this.#removed;
  }

  /** Undefined when there is no member of that id: it may have been removed while its command was on its way. */
  publish({ id, name, clientUrls }: PublishMemberCommand): MemberInfo | undefined {
    const known = this.#sorted.find((member) => member.id === id);
    return known === undefined ? undefined : this.#put({ ...known, name, clientUrls: [...clientUrls] });
  }

  /** The records that change. None: the member is gone, or one of that id is or was there. */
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
