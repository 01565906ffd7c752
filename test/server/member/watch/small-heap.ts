/** A member on a virtual clock whose watches have the budget of a small heap, with gRPC streams that can stall. */
import { WatchCreateRequest, WatchRequest, WatchResponse } from '../../../../proto/gen/etcd/watch.ts';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import type { WatchSource } from '../../../../server/member/member.ts';
import { WatchFeeder } from '../../../../server/member/watch/watch-feeder.ts';
import type { MessageStream } from '../../../../server/rpc/call/message-stream.ts';
import type { MessageBundle } from '../../../../server/rpc/framing/message-bundle.ts';
import { LargeResponses } from '../../../../server/rpc/watch/large-responses.ts';
import { WatchCall } from '../../../../server/rpc/watch/watch-call.ts';
import { WatchEncoder } from '../../../../server/rpc/watch/watch-response.ts';
import { NOBODY } from '../../../../server/state/model/caller.ts';
import type { WatchLimits } from '../../../../server/watch/watch-limits.ts';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { del, put } from '../../node/requests.ts';

export const HEAP_BYTES = 8 * 1024 * 1024;
export const VALUE_BYTES = 10_000;

export class SmallHeap {
  readonly heap = new HeapAccount(HEAP_BYTES);
  readonly large: LargeResponses;
  readonly feeder: WatchFeeder;
  readonly source: WatchSource;
  /** The number of previous values that each disk read has loaded. */
  readonly loaded: number[] = [];
  readonly cluster: NodeCluster;
  readonly member: RunningMember;

  private constructor(cluster: NodeCluster, member: RunningMember, limits: Partial<WatchLimits>) {
    this.cluster = cluster;
    this.member = member;
    const { node, store, process, kv } = member;
    this.large = new LargeResponses(process);
    this.feeder = new WatchFeeder(node, store, process, {
      heap: this.heap,
      limits: { partBytesMax: 64 * 1024, ...limits },
    });
    this.source = {
      watch: (reader) => this.feeder.open(reader),
      header: (revision) => kv.header(revision),
      isReady: true,
      onReadyChange: (listener) => kv.onReadyChange(listener),
    };
    const read = store.readRevisions.bind(store);
    store.readRevisions = (revisions) => {
      this.loaded.push(revisions.length);
      return read(revisions);
    };
  }

  static async start(limits: Partial<WatchLimits> = {}): Promise<SmallHeap> {
    const cluster = new NodeCluster(1);
    const member = await cluster.start(1n);
    await cluster.untilLeader();
    return new SmallHeap(cluster, member, limits);
  }

  /** Writes `count` keys under `data/`, and returns them. */
  async load(count: number): Promise<readonly string[]> {
    const keys = Array.from({ length: count }, (_, at) => `data/${String(at).padStart(4, '0')}`);
    await this.cluster.run(Promise.all(keys.map((key) => this.member.kv.put(put(key, 'x'.repeat(VALUE_BYTES))))));
    return keys;
  }

  /** Deletes all keys under `data/` in one revision, and returns that revision. */
  async deleteAll(): Promise<number> {
    await this.cluster.run(this.member.kv.deleteRange(del('data/', 'data0')));
    return this.member.node.machine.revision;
  }

  async put(key: string, value = 'x'): Promise<void> {
    await this.cluster.run(this.member.kv.put(put(key, value)));
  }

  /** Lets the feeder run for as long as it has work. */
  async settle(): Promise<void> {
    await this.cluster.clock.settle();
    await this.cluster.until(() => !this.feeder.isReading && this.feeder.hub.nextBehind() === undefined);
    await this.cluster.clock.settle();
  }
}

/** The client of a gRPC watch stream. While it does not read, each write reports backpressure. */
export class StallingClient {
  readonly responses: WatchResponse[] = [];
  readonly call: WatchCall;
  isReading = true;
  isPaused = false;
  isReset = false;
  readProgress = 0;

  constructor({ source, member, large }: Pick<SmallHeap, 'source' | 'member' | 'large'>, caller = NOBODY) {
    const stream: MessageStream = {
      credentials: { token: undefined, address: () => 'here' } as unknown as MessageStream['credentials'],
      requiresLeader: false,
      write: (bundle) => {
        for (const bytes of (bundle as MessageBundle).messages()) this.responses.push(WatchResponse.decode(bytes));
        return this.isReading;
      },
      pause: () => void (this.isPaused = true),
      resume: () => void (this.isPaused = false),
      readProgress: () => this.readProgress,
      reset: () => void (this.isReset = true),
      end: () => undefined,
    };
    this.call = new WatchCall(stream, {
      source,
      caller,
      auth: member.auth,
      clock: member.process,
      random: seededRandom(1),
      stats: { refused: () => undefined },
      progressIntervalMs: 600_000,
      encoder: new WatchEncoder({ headerAt: (revision) => source.header(revision), fragmentBytes: 100_000 }),
      large,
      over: () => undefined,
    });
  }

  /** Watches `key`, or all keys under it if it ends with a slash. */
  watch(key: string, { from = 0, prevKv = false, fragment = false } = {}): this {
    const rangeEnd = Buffer.from(key.endsWith('/') ? `${key.slice(0, -1)}0` : '');
    const startRevision = BigInt(from);
    const value = WatchCreateRequest.create({ key: Buffer.from(key), rangeEnd, startRevision, prevKv, fragment });
    return this.send({ $case: 'createRequest', value });
  }

  send(requestUnion: WatchRequest['requestUnion']): this {
    this.call.message(Buffer.from(WatchRequest.encode({ requestUnion }).finish()));
    return this;
  }

  resume(): void {
    this.isReading = true;
    this.call.drained();
  }

  /** Returns the keys of all events that one watcher has received. */
  keys(watchId = 0n): readonly string[] {
    const own = this.responses.filter((response) => response.watchId === watchId);
    return own.flatMap(({ events }) => events.map(({ kv }) => String(kv?.key)));
  }

  /** Returns the kind and watcher of each response, without consecutive repetitions of a fragment. */
  outline(): readonly string[] {
    const kinds = this.responses.map(({ watchId, created, canceled, fragment }) => {
      const kind = created ? 'created' : canceled ? 'canceled' : fragment ? 'fragments' : 'events';
      return `${kind} ${watchId}`;
    });
    return kinds.filter((kind, at) => !kind.startsWith('fragments') || kind !== kinds[at - 1]);
  }
}
