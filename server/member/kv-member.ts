/**
 * The member as the doors see it: turns requests into proposals and reads, results into answers.
 */
import type { Clock } from '../lib/clock.js';
import type { MeasuredHeap } from '../lib/heap-usage.js';
import { isLearner } from '../raft/membership.js';
import type { Caller } from '../state/model/caller.js';
import type {
  Command,
  CompactCommand,
  DeleteRangeCommand,
  PutCommand,
  RangeQuery,
  TxnCommand,
} from '../state/model/command.js';
import { isReadOnlyTxn, isSerializableTxn } from '../state/read-only-txn.js';
import type { MemberStore } from '../storage/member-store.js';
import type { WatchLoad } from '../watch/watch-hub.js';
import type { WatchLimits } from '../watch/watch-limits.js';
import { AdminMember } from './admin-member.js';
import { Answers, map } from './answers.js';
import { type Consistency, LINEARIZABLE, SERIALIZABLE } from './consistency.js';
import type {
  DeleteRangeAnswer,
  Header,
  Member,
  PutAnswer,
  RangeAnswer,
  RequestOptions,
  StreamReader,
  TxnAnswer,
  WatchSource,
  WatchStream,
} from './member.js';
import { RangeReader } from './range-reader.js';
import type { RaftNode } from '../node/raft-node.js';
import { HotPrefixes, type PrefixLoad } from '../stats/hot-prefixes.js';
import { firstKeyOf } from './first-key.js';
import { cursorOf, errorOf, Requests } from './requests.js';
import { WatchFeeder } from './watch/watch-feeder.js';

export interface KvMemberOptions {
  /** Overrides. */
  readonly watchLimits?: Partial<WatchLimits>;
  /** What stays in memory. Undefined: not known yet. */
  readonly heap?: MeasuredHeap;
  /** Settles when the others say that this member has none any more: the leader may not get to answer it. */
  readonly removed?: Promise<void>;
}

export class KvMember implements Member, WatchSource {
  readonly admin: AdminMember;
  readonly #node: RaftNode;
  /** Of sessions too: what reads may fetch counts for all of them together. */
  readonly ranges: RangeReader;
  readonly #folders: HotPrefixes;
  readonly #answers: Answers;
  readonly #watches: WatchFeeder;
  readonly #requests: Requests;

  /** To be made before the node starts. */
  constructor(
    node: RaftNode,
    store: MemberStore,
    clock: Clock,
    clusterId: bigint,
    { watchLimits = {}, heap, removed = new Promise(() => undefined) }: KvMemberOptions = {},
  ) {
    this.#node = node;
    this.ranges = new RangeReader(node, store, clock, heap);
    this.#folders = new HotPrefixes(clock);
    this.#watches = new WatchFeeder(node, store, clock, { limits: watchLimits, heap });
    this.#requests = new Requests(node, clock, clusterId);
    this.admin = new AdminMember(node, store, clock, this.#requests, removed);
    this.#answers = new Answers(node, this.ranges, (revision) => this.header(revision));
  }

  put(command: PutCommand, options?: RequestOptions): Promise<PutAnswer> {
    this.asked(command);
    return this.#requests.propose(command, options, (applied) => this.#answers.put(applied));
  }

  deleteRange(command: DeleteRangeCommand, options?: RequestOptions): Promise<DeleteRangeAnswer> {
    this.asked(command);
    return this.#requests.propose(command, options, (applied) => this.#answers.deleteRange(applied));
  }

  txn(command: TxnCommand, options?: RequestOptions): Promise<TxnAnswer> {
    const isRead = isReadOnlyTxn(command);
    this.asked(command, isRead);
    if (!isRead) return this.#requests.propose(command, options, (applied) => this.#answers.txn(applied));
    return this.#requests.read(command, isSerializableTxn(command) ? SERIALIZABLE : LINEARIZABLE, options, () => {
      this.#requests.assertQuick(command);
      const applied = this.#node.machine.readTxn(command);
      if (!applied.outcome.ok) throw errorOf(applied.outcome);
      return this.#answers.txn(applied);
    });
  }

  range(query: RangeQuery, options?: RequestOptions): Promise<RangeAnswer> {
    return this.read(query, query.serializable ? SERIALIZABLE : LINEARIZABLE, options);
  }

  /** As fresh as `consistency` says; what the query itself says of that counts for nothing. */
  read(query: RangeQuery, consistency: Consistency, options?: RequestOptions): Promise<RangeAnswer> {
    this.asked(query, true);
    return this.#requests.read(query, consistency, options, () => {
      const cursor = cursorOf(this.#node.machine.openRange(query));
      const header = this.header(cursor.revision);
      return map(this.ranges.read(cursor), (result) => ({ header, ...result }));
    });
  }

  async compact(command: CompactCommand, physical: boolean, options?: RequestOptions): Promise<{ header: Header }> {
    const deadline = this.#requests.deadline(options);
    const answer = await this.#requests.propose(command, options, (applied) => ({
      header: this.header(applied.revision),
    }));
    if (physical) await this.#requests.within(deadline, 'OUTCOME_UNKNOWN', this.#node.compacted(command.revision));
    return answer;
  }

  watch(reader: StreamReader, caller?: Caller): WatchStream {
    return this.#watches.open(reader, caller);
  }

  /** Counts a request for the folder of its first key. Those of sessions, too. */
  asked(request: Command | RangeQuery, isRead = false): void {
    const key = firstKeyOf(request);
    if (key !== undefined) this.#folders.add(key, !isRead);
  }

  /** What requests of the last minute were about, the busiest folder first. */
  get hotPrefixes(): readonly PrefixLoad[] {
    return this.#folders.busiest();
  }

  /** How many there are on this member. */
  get watchers(): number {
    return this.#watches.watchers;
  }

  /** Those that have not been told everything yet. */
  get watchersBehind(): number {
    return this.#watches.watchersBehind;
  }

  /** Reads that hold on to a revision until they are done. */
  get openReads(): number {
    return this.ranges.underWay + this.admin.openHashes + Number(this.#watches.isReading);
  }

  watchLoad(): WatchLoad {
    return this.#watches.load();
  }

  get isLearner(): boolean {
    const { core, id } = this.#node;
    return isLearner(core.conf, id);
  }

  get isReady(): boolean {
    return this.#node.isReady;
  }

  onReadyChange(listener: (isReady: boolean) => void): void {
    this.#node.onReadyChange(listener);
  }

  header(revision: number): Header {
    return this.#requests.header(revision);
  }
}
