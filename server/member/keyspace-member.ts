/** Serves the Keyspace service: directories, the bytes per prefix, the history of a key, the objects of the recipes, and jobs. */
import { assert } from '../../common/assert.ts';
import type { ByteString } from '../lib/bytes.ts';
import { type Clock, yieldToEventLoop } from '../lib/clock.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import type { RaftNode } from '../node/raft-node.ts';
import type { Action } from '../state/auth/authorize.ts';
import { ALL_RIGHTS, KeyRights } from '../state/auth/key-rights.ts';
import { MEMBER, NOBODY } from '../state/model/caller.ts';
import { exclusiveEnd, type KeyRange, prefixKeyRange, singleKeyRange } from '../state/model/key-range.ts';
import type { Event } from '../state/model/result.ts';
import type { HistoryQuery } from '../state/mvcc/history-page.ts';
import type { Children, ChildrenQuery } from '../state/mvcc/list-children.ts';
import { afterAllOf } from '../state/mvcc/revision.ts';
import type { UsageQuery, UsageScan } from '../state/mvcc/usage-scan.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { MemberStore } from '../storage/member-store.ts';
import type { FoundJob, JobIndex } from './job-index.ts';
import type { Consistency, Header, RequestOptions } from './member.ts';
import type { RecipeIndex, RecipeObjects } from './recipe-index.ts';
import type { Requests } from './requests.ts';

export const USAGE_SCANS_MAX = 2;
/** A slice takes about a millisecond. One call runs a limited number of them, so that it ends well within a timeout. */
export const USAGE_SLICE_VERSIONS = 4_096;
export const USAGE_CALL_SLICES = 16;
/** The heap of a version loaded from disk, without its key and value. */
const LOADED_VERSION_BYTES = 300;

export interface UsageReply extends Pick<UsageScan, 'groups' | 'total' | 'nextKey'> {
  readonly header: Header;
  /** Whether the caller may not read every key with the prefix. */
  readonly isRestricted: boolean;
}

export interface HistoryReply {
  readonly header: Header;
  /** Newest first. */
  readonly events: readonly Event[];
  readonly more: boolean;
  /** 0 if the history is complete. */
  readonly compactRevision: number;
}

export interface KeyspaceDeps {
  readonly node: RaftNode;
  readonly store: MemberStore;
  readonly clock: Clock;
  readonly requests: Requests;
  readonly recipes: RecipeIndex;
  readonly jobs: JobIndex;
}

export class KeyspaceMember {
  readonly #deps: KeyspaceDeps;
  #scans = 0;

  constructor(deps: KeyspaceDeps) {
    this.#deps = deps;
  }

  /** With `skipDenied`, lists the keys that the caller may read. Otherwise the caller must be able to read all. */
  children(
    query: ChildrenQuery & { readonly skipDenied?: boolean | undefined },
    consistency: Consistency,
    options: RequestOptions,
  ): Promise<Children & Pick<UsageReply, 'header' | 'isRestricted'>> {
    const { requests, node } = this.#deps;
    const range = rangeOf(query.prefix);
    return requests.read(query.skipDenied ? { kind: 'anyUser' } : readOf(range), consistency, options, () => {
      const rights = this.#rightsIn(range, options);
      const children = node.machine.keyIndex.children(query, rights);
      return { header: requests.header(), ...children, isRestricted: !rights.mayRead(range) };
    });
  }

  /** Measures a part of the keys that the caller may read. Rejects with TOO_MANY_REQUESTS at the limit of scans. */
  usage(query: UsageQuery, consistency: Consistency, options: RequestOptions): Promise<UsageReply> {
    return this.#deps.requests.read({ kind: 'anyUser' }, consistency, options, () => this.#scan(query, options));
  }

  history(query: HistoryQuery, consistency: Consistency, options: RequestOptions): Promise<HistoryReply> {
    const action = readOf(singleKeyRange(query.key));
    return this.#deps.requests.read(action, consistency, options, () => this.#readHistory(query, options));
  }

  /** Returns the objects in a recipe's directory of which the caller may read all keys. */
  recipes(
    directory: string,
    consistency: Consistency,
    options: RequestOptions,
  ): Promise<RecipeObjects & { readonly header: Header }> {
    const { requests, recipes, node } = this.#deps;
    return requests.read({ kind: 'anyUser' }, consistency, options, async () => {
      const { machine } = node;
      const rights = this.#rightsOf(options);
      await recipes.ready();
      this.#assertCurrent(machine);
      const { objects, isComplete } = recipes.list(directory);
      const readable = objects.filter(({ prefix }) => rights.mayRead(prefixKeyRange(prefix)));
      return { header: requests.header(), objects: readable, isComplete };
    });
  }

  /** Returns the job with `id` of the queue whose keys start with `prefix`. */
  findJob(
    { prefix, id }: Readonly<Record<'prefix' | 'id', ByteString>>,
    consistency: Consistency,
    options: RequestOptions,
  ): Promise<{ readonly header: Header; readonly job: FoundJob }> {
    const { requests, jobs, node } = this.#deps;
    return requests.read(readOf(rangeOf(prefix)), consistency, options, async () => {
      const { machine } = node;
      const job = await jobs.find(prefix, id);
      this.#assertCurrent(machine);
      return { header: requests.header(), job };
    });
  }

  async #scan(query: UsageQuery, options: RequestOptions): Promise<UsageReply> {
    const { node, clock, requests } = this.#deps;
    const { machine } = node;
    const range = rangeOf(query.prefix);
    const rights = this.#rightsIn(range, options);
    if (this.#scans >= USAGE_SCANS_MAX)
      throw new QuorateError('TOO_MANY_REQUESTS', `${this.#scans} scans are running, at most ${USAGE_SCANS_MAX}`);
    const scan = machine.keyIndex.openUsageScan(query, rights);
    this.#scans += 1;
    try {
      for (
        let slices = 0;
        scan.nextKey !== undefined && (slices < USAGE_CALL_SLICES || scan.isWithinKey);
        slices += 1
      ) {
        await yieldToEventLoop(clock);
        this.#assertCurrent(machine);
        scan.step(USAGE_SLICE_VERSIONS);
      }
    } finally {
      this.#scans -= 1;
    }
    const { groups, total, nextKey } = scan;
    return { header: requests.header(), groups, total, nextKey, isRestricted: !rights.mayRead(range) };
  }

  async #readHistory(query: HistoryQuery, options: RequestOptions): Promise<HistoryReply> {
    const { node, store, requests } = this.#deps;
    const { machine } = node;
    const header = requests.header();
    const { compactedRevision } = machine;
    const { revisions, bytes, more } = machine.keyIndex.historyPage(query);
    options.memory?.reserve(bytes + revisions.length * LOADED_VERSION_BYTES);
    const pin = machine.pin(afterAllOf(Math.max(compactedRevision, 0)));
    try {
      await node.written();
      const records = await store.readRevisions(revisions);
      this.#assertCurrent(machine);
      const events = records.map((record): Event => {
        assert(record?.kv.key === query.key, 'a kept revision is not on disk', { compactedRevision });
        const { tombstone, ...version } = record;
        return { ...version, type: tombstone ? 'delete' : 'put', prevKv: undefined };
      });
      // Revision 1 is the empty store, so compacting it removes nothing.
      return { header, events, more, compactRevision: compactedRevision > 1 ? compactedRevision : 0 };
    } finally {
      pin.release();
    }
  }

  /** Returns the caller's rights. Throws PERMISSION_DENIED if they allow reading no key of `range`. */
  #rightsIn(range: KeyRange, options: RequestOptions): KeyRights {
    const rights = this.#rightsOf(options);
    if (rights.firstReadable(range.key, exclusiveEnd(range)) === undefined)
      this.#deps.requests.assertAllowed(readOf(range), options);
    return rights;
  }

  #rightsOf({ caller = NOBODY }: RequestOptions): KeyRights {
    const { auth } = this.#deps.node.machine;
    if (!auth.isEnabled || caller === MEMBER) return ALL_RIGHTS;
    const user = auth.userOf(caller);
    return user === undefined ? new KeyRights(false, []) : auth.rightsOf(user);
  }

  #assertCurrent(machine: StateMachine): void {
    const { node } = this.#deps;
    if (node.machine === machine && node.isServing) return;
    throw new QuorateError('LEADER_CHANGED', 'a snapshot replaced the state under this read');
  }
}

/** The empty key does not exist, and a permission for all keys starts at the zero byte. */
function rangeOf(prefix: ByteString): KeyRange {
  return { ...prefixKeyRange(prefix), key: prefix || '\0' };
}

/** A watch is the action that needs only read permission for a range. */
function readOf(range: KeyRange): Action {
  return { kind: 'watch', ...range };
}
