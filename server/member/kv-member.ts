/** Serves the KV and watch APIs: converts requests to proposals and reads, and their results to responses. */
import type { ByteString } from '../lib/bytes.ts';
import type { Clock } from '../lib/clock.ts';
import { HeapAccount } from '../lib/heap-account.ts';
import { isLearner } from '../raft/membership.ts';
import type { Caller } from '../state/model/caller.ts';
import type {
  Command,
  CompactCommand,
  DeleteRangeCommand,
  PutCommand,
  RangeQuery,
  TxnCommand,
  TxnOp,
} from '../state/model/command.ts';
import { isReadOnlyTxn, isSerializableTxn } from '../state/read-only-txn.ts';
import { isPlainOp } from '../state/txn/op-kinds.ts';
import type { MemberStore } from '../storage/member-store.ts';
import type { WatchLoad } from '../watch/watch-hub.ts';
import type { WatchLimits } from '../watch/watch-limits.ts';
import { AdminMember } from './admin-member.ts';
import { KeyspaceMember } from './keyspace-member.ts';
import { Replies, map } from './replies.ts';
import {
  type Consistency,
  type DeleteRangeReply,
  type Header,
  LINEARIZABLE,
  type Member,
  type PutReply,
  type RangeChunkReply,
  type RangeReply,
  type RequestOptions,
  SERIALIZABLE,
  type ServingState,
  type StreamReader,
  type TxnReply,
  type WatchSource,
  type WatchStream,
} from './member.ts';
import { RangeReader } from './range-reader.ts';
import { JobIndex } from './job-index.ts';
import { RecipeIndex } from './recipe-index.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { HotPrefixes, type PrefixLoad } from '../stats/hot-prefixes.ts';
import { unwrapCursor, outcomeToError, type Maybe, Requests } from './requests.ts';
import { WatchFeeder } from './watch/watch-feeder.ts';
import type { Sender } from '../lib/owners.ts';

export interface KvMemberOptions {
  readonly watchLimits?: Partial<WatchLimits>;
  readonly heap?: HeapAccount;
  /** Resolves when peers report that this member was removed from the cluster. */
  readonly removed?: Promise<void>;
}

export class KvMember implements Member, WatchSource {
  readonly admin: AdminMember;
  readonly recipes: RecipeIndex;
  readonly keyspace: KeyspaceMember;
  readonly #node: RaftNode;
  /** Builds responses. The session API shares it, so that the memory limits apply to all range reads together. */
  readonly replies: Replies;
  readonly #ranges: RangeReader;
  readonly #hotPrefixes: HotPrefixes;
  readonly #watches: WatchFeeder;
  readonly #requests: Requests;

  /** Must be created before the node starts. */
  constructor(
    node: RaftNode,
    store: MemberStore,
    clock: Clock,
    clusterId: bigint,
    { watchLimits = {}, heap = new HeapAccount(), removed = new Promise(() => undefined) }: KvMemberOptions = {},
  ) {
    this.#node = node;
    this.#ranges = new RangeReader(node, store, clock, heap);
    this.#hotPrefixes = new HotPrefixes(clock);
    this.#watches = new WatchFeeder(node, store, clock, { limits: watchLimits, heap });
    this.#requests = new Requests({ node, clock, clusterId });
    this.admin = new AdminMember({ node, store, clock, heap, requests: this.#requests, removed });
    this.recipes = new RecipeIndex(node, clock);
    const indexes = { recipes: this.recipes, jobs: new JobIndex(node, clock, heap) };
    this.keyspace = new KeyspaceMember({ node, store, clock, requests: this.#requests, ...indexes });
    this.replies = new Replies(node, this.#ranges, (revision) => this.header(revision));
  }

  put(command: PutCommand, options?: RequestOptions): Promise<PutReply> {
    this.countRequest(command);
    return this.#requests.propose(command, options, (applied) => this.replies.put(applied, options?.memory));
  }

  deleteRange(command: DeleteRangeCommand, options?: RequestOptions): Promise<DeleteRangeReply> {
    this.countRequest(command);
    return this.#requests.propose(command, options, (applied) => this.replies.deleteRange(applied, options?.memory));
  }

  txn(command: TxnCommand, options?: RequestOptions): Promise<TxnReply> {
    const isRead = isReadOnlyTxn(command);
    this.countRequest(command, isRead);
    if (!isRead)
      return this.#requests.propose(command, options, (applied) => this.replies.txn(applied, options?.memory));
    return this.#requests.read(command, isSerializableTxn(command) ? SERIALIZABLE : LINEARIZABLE, options, () => {
      this.#requests.assertTxnCost(command);
      const applied = this.#node.machine.readTxn(command);
      if (!applied.outcome.ok) throw outcomeToError(applied.outcome);
      return this.replies.txn(applied, options?.memory);
    });
  }

  range(query: RangeQuery, options?: RequestOptions): Promise<RangeReply> {
    return this.read(query, query.serializable ? SERIALIZABLE : LINEARIZABLE, options);
  }

  /** Reads a range at the given consistency level. `query.serializable` is ignored. */
  read(query: RangeQuery, consistency: Consistency, options?: RequestOptions): Promise<RangeReply> {
    this.countRequest(query, true);
    return this.#requests.read(query, consistency, options, () => this.#readNow(query, options));
  }

  rangeChunk(query: RangeQuery, options?: RequestOptions): Promise<RangeChunkReply> {
    this.countRequest(query, true);
    return this.#requests.read(query, query.serializable ? SERIALIZABLE : LINEARIZABLE, options, () => {
      const nextKey = this.#node.machine.chunkEnd(query);
      return map(this.#readNow({ ...query, rangeEnd: nextKey ?? query.rangeEnd }, options), (reply) => ({
        ...reply,
        nextKey,
      }));
    });
  }

  #readNow(query: RangeQuery, options: RequestOptions | undefined): Maybe<RangeReply> {
    const cursor = unwrapCursor(this.#node.machine.openRange(query));
    const header = this.header(cursor.revision);
    return map(this.#ranges.read(cursor, options?.memory), (result) => ({ header, ...result }));
  }

  async compact(command: CompactCommand, physical: boolean, options?: RequestOptions): Promise<{ header: Header }> {
    const deadline = this.#requests.deadline(options);
    const reply = await this.#requests.proposeForHeader(command, options);
    if (physical) await this.#requests.within(deadline, 'OUTCOME_UNKNOWN', this.#node.compacted(command.revision));
    return reply;
  }

  watch(reader: StreamReader, caller?: Caller, sender?: Sender): WatchStream {
    return this.#watches.open(reader, caller, sender);
  }

  /** Counts a request toward the statistics of its first key's prefix. Session requests are counted here too. */
  countRequest(request: Command | RangeQuery, isRead = false): void {
    const key = firstKeyOf(request);
    if (key !== undefined) this.#hotPrefixes.add(key, !isRead);
  }

  /** The busiest key prefixes of the last minute, busiest first. */
  get hotPrefixes(): readonly PrefixLoad[] {
    return this.#hotPrefixes.busiest();
  }

  get watchers(): number {
    return this.#watches.hub.watchers;
  }

  /** The number of watchers that are still catching up on events. */
  get watchersBehind(): number {
    return this.#watches.hub.watchersBehind;
  }

  /** The number of reads in progress. Each pins a revision against compaction. */
  get openReads(): number {
    return this.#ranges.inProgress + this.admin.openHashes + Number(this.#watches.isReading);
  }

  watchLoad(): WatchLoad {
    return this.#watches.hub.load();
  }

  get recoveryRevision(): number {
    return this.#node.machine.recoveryRevision;
  }

  get isLearner(): boolean {
    const { core, id } = this.#node;
    return isLearner(core.conf, id);
  }

  get servingState(): ServingState {
    return this.#node.health.serving.state;
  }

  onServingChange(listener: (state: ServingState) => void): void {
    this.#node.health.serving.onChange(listener);
  }

  get isReady(): boolean {
    return this.#node.health.isReady;
  }

  get expectsLeader(): boolean {
    return this.#node.health.expectsLeader;
  }

  onReadyChange(listener: (isReady: boolean) => void): void {
    this.#node.health.onReadyChange(listener);
  }

  header(revision: number): Header {
    return this.#requests.header(revision);
  }
}

/** Returns the first key that a request names, for the statistics by key prefix. Undefined if it names no key. */
function firstKeyOf(request: Command | TxnOp): ByteString | undefined {
  let found: Command | TxnOp | undefined = request;
  while (found?.kind === 'txn') {
    if (found.compares[0] !== undefined) return found.compares[0].key;
    found = found.success[0] ?? found.failure[0];
  }
  return found !== undefined && isPlainOp(found) ? found.key : undefined;
}
