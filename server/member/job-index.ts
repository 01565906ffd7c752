/**
 * Finds the jobs of a queue by their IDs. The index is local to the member. The first search in a queue builds its part,
 * and events keep that part current, so a queue without searches costs neither memory nor time.
 */
import { QUEUE_LAYOUT } from '../../common/recipes/layouts.ts';
import { decodeJobHeader, JOB_STATES } from '../../common/recipes/queue.ts';
import { type ByteString, byteStringFrom, bytesFrom } from '../lib/bytes.ts';
import { type Clock, yieldToEventLoop } from '../lib/clock.ts';
import type { HeapAccount } from '../lib/heap-account.ts';
import { type HeapLoad, SHARE_WITH_ROOM, shareOf } from '../lib/memory-budget.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { prefixKeyRange } from '../state/model/key-range.ts';
import type { Event, KeyValue } from '../state/model/result.ts';

/** The most queues in the index. The queue with the oldest search leaves it first. */
export const INDEXED_QUEUES_MAX = 1_000;
const PREFIX_BYTES_MAX = 512;
const SLICE_KEYS = 2_048;
/** The most of a value that is parsed as the header of a job. The SDK's headers are shorter. */
const HEADER_BYTES_MAX = 8_192;
const DIRECTORIES = [...JOB_STATES, 'waiting'].map((state) => `${state}/`);
const QUEUE_PREFIX = new RegExp(`${QUEUE_LAYOUT.directory}[^/]+/$`);
/** Reads an ID without escapes from a header that the SDK has written. It is much faster than parsing the header. */
const PLAIN_ID = /^\{(?:"group":"[^"]{1,768}",)?"id":"([^"\\]{1,128})"/;

/** `unindexed` means that the index has no room for the queue, so the caller must read the queue's jobs. */
export type FoundJob = KeyValue | 'absent' | 'unindexed';

type IndexedNode = Pick<RaftNode, 'machine' | 'onEvents'>;
type Heap = HeapLoad & Pick<HeapAccount, 'budget'>;

/** The keys of one queue's jobs, by the hash of their IDs. The store owns the keys, so an entry allocates no string. */
class QueueIndex {
  size = 0;
  built: Promise<void> = Promise.resolve();
  readonly #keys = new Map<number, ByteString | Set<ByteString>>();

  keysOf(id: ByteString): readonly ByteString[] {
    const keys = this.#keys.get(hashOf(id)) ?? [];
    return typeof keys === 'string' ? [keys] : [...keys];
  }

  /** Both `add` and `remove` are idempotent, because events also arrive during the scan. */
  add(kv: KeyValue): void {
    const id = idOf(kv);
    if (id === undefined) return;
    const hash = hashOf(id);
    const known = this.#keys.get(hash);
    if (known === kv.key || (typeof known === 'object' && known.has(kv.key))) return;
    if (typeof known === 'object') known.add(kv.key);
    else this.#keys.set(hash, known === undefined ? kv.key : new Set([known, kv.key]));
    this.size += 1;
  }

  remove(kv: KeyValue): void {
    const id = idOf(kv);
    if (id === undefined) return;
    const hash = hashOf(id);
    const known = this.#keys.get(hash);
    const wasKnown = typeof known === 'object' ? known.delete(kv.key) : known === kv.key;
    if (!wasKnown) return;
    if (typeof known !== 'object' || known.size === 0) this.#keys.delete(hash);
    this.size -= 1;
  }
}

export class JobIndex {
  readonly #node: IndexedNode;
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #heap: Heap;
  /** By the queue's prefix, in the order of the latest searches. */
  readonly #queues = new Map<ByteString, QueueIndex>();
  #size = 0;

  constructor(node: IndexedNode, clock: Pick<Clock, 'defer'>, heap: Heap) {
    this.#node = node;
    this.#clock = clock;
    this.#heap = heap;
    node.onEvents(
      (events) => this.#follow(events),
      () => this.#clear(),
    );
  }

  /** The number of indexed jobs. */
  get size(): number {
    return this.#size;
  }

  /** Of several jobs with the ID, it returns the one with the lowest key, and so prefers an active job. */
  async find(prefix: ByteString, id: ByteString): Promise<FoundJob> {
    const queue = this.#queues.get(prefix) ?? this.#open(prefix);
    if (queue === undefined) return 'unindexed';
    this.#queues.delete(prefix);
    this.#queues.set(prefix, queue);
    await queue.built;
    if (this.#queues.get(prefix) !== queue) return 'unindexed';
    const { keyIndex } = this.#node.machine;
    const jobs = queue
      .keysOf(id)
      .toSorted()
      .flatMap((key) => keyIndex.live(key) ?? []);
    return jobs.find((kv) => idOf(kv) === id) ?? 'absent';
  }

  #clear(): void {
    this.#queues.clear();
    this.#size = 0;
  }

  /** The index must not cause a NOSPACE alarm, so it leaves a heap that is nearly full. */
  get #jobsMax(): number {
    return shareOf(this.#heap) < SHARE_WITH_ROOM ? this.#heap.budget.indexedJobsMax : 0;
  }

  #open(prefix: ByteString): QueueIndex | undefined {
    if (prefix.length > PREFIX_BYTES_MAX || !QUEUE_PREFIX.test(prefix)) return undefined;
    const { keyIndex } = this.#node.machine;
    const jobs = DIRECTORIES.reduce((sum, one) => sum + keyIndex.countLive(prefixKeyRange(prefix + one)), 0);
    const jobsMax = this.#jobsMax;
    if (jobs >= jobsMax) return undefined;
    this.#shrinkTo(jobsMax - jobs, INDEXED_QUEUES_MAX - 1);
    const queue = new QueueIndex();
    this.#queues.set(prefix, queue);
    queue.built = this.#scan(prefix, queue);
    return queue;
  }

  async #scan(prefix: ByteString, queue: QueueIndex): Promise<void> {
    for (const directory of DIRECTORIES) {
      const range = prefixKeyRange(prefix + directory);
      for (let from = range.key; this.#queues.get(prefix) === queue; await yieldToEventLoop(this.#clock)) {
        let left = SLICE_KEYS;
        const sizeBefore = queue.size;
        this.#node.machine.keyIndex.everyLive({ ...range, key: from }, (kv) => {
          queue.add(kv);
          from = `${kv.key}\0`;
          return (left -= 1) > 0;
        });
        this.#size += queue.size - sizeBefore;
        this.#shrinkTo(this.#jobsMax);
        if (left > 0) break;
      }
    }
  }

  #follow(events: readonly Event[]): void {
    if (this.#queues.size === 0) return;
    for (const event of events) {
      const { key } = event.kv;
      const { directory } = QUEUE_LAYOUT;
      // A namespace or a job ID can contain the directory too.
      for (let at = key.indexOf(directory); at >= 0 && at < PREFIX_BYTES_MAX; at = key.indexOf(directory, at + 1))
        this.#update(event, key.indexOf('/', at + directory.length) + 1);
    }
    this.#shrinkTo(this.#jobsMax);
  }

  #update({ type, kv, prevKv }: Event, prefixBytes: number): void {
    if (!DIRECTORIES.some((directory) => kv.key.startsWith(directory, prefixBytes))) return;
    const queue = this.#queues.get(kv.key.slice(0, prefixBytes));
    if (queue === undefined) return;
    const sizeBefore = queue.size;
    if (prevKv !== undefined) queue.remove(prevKv);
    if (type === 'put') queue.add(kv);
    this.#size += queue.size - sizeBefore;
  }

  #shrinkTo(jobsMax: number, queuesMax = INDEXED_QUEUES_MAX): void {
    if (this.#size <= jobsMax && this.#queues.size <= queuesMax) return;
    for (const [prefix, { size }] of this.#queues) {
      this.#queues.delete(prefix);
      this.#size -= size;
      if (this.#size <= jobsMax && this.#queues.size <= queuesMax) return;
    }
  }
}

function idOf({ value }: KeyValue): ByteString | undefined {
  const plain = PLAIN_ID.exec(value)?.[1];
  if (plain !== undefined) return plain;
  const [line = ''] = value.slice(0, HEADER_BYTES_MAX).split('\n', 1);
  const id = decodeJobHeader(bytesFrom(line).toString())?.id;
  return id === undefined ? undefined : byteStringFrom(Buffer.from(id));
}

/** FNV-1a, cut to 30 bits, which V8 stores without an allocation. */
function hashOf(id: ByteString): number {
  let hash = 0x81_1c_9d_c5;
  for (let at = 0; at < id.length; at += 1) hash = Math.imul(hash ^ id.charCodeAt(at), 0x01_00_01_93);
  return hash >>> 2;
}
