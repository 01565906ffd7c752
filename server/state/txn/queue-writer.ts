/**
 * Moves the jobs of one work queue (adr/0035, adr/0062). A queue is a set of ordinary keys under one prefix:
 *
 *   ready/POSITION[/GROUP]    a job that waits for a consumer
 *   idle/SLOT/CONSUMER        a consumer's free slot, on its lease. The value is CONSUMER/SLOT
 *   active/CONSUMER/SLOT      a job that a consumer has. Its modRevision is the fencing token of the attempt
 *   ids/ID, depth             the IDs and the number of the unfinished jobs. The value of an ID is empty, or its rerun:
 *                             the job that takes over the ID when the current job completes or dies
 *   heads/GROUP               exists while the group has a head, the only one of its jobs that can run. The value is
 *                             the key of a head that is delayed or dead, and otherwise empty
 *   waiting/GROUP/POSITION    a job behind the head of its group
 *   aside/GROUP/KEY           marks a delayed job or dead letter that has no place in the order of its group
 *   limit                     the most keys under active/
 *
 * Clients can write any of these keys, so every method must accept every state.
 */
import { GROUP_CONSUMER_START, parseCount, storedGroupId } from '../../../common/recipes/queue-groups.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { prefixKeyRange } from '../model/key-range.ts';
import type { KeyValue } from '../model/result.ts';
import type { RevisionWriter } from '../mvcc/revision-writer.ts';
import { formatPosition } from './append.ts';

export const RERUN_LEVEL = 6;
/** The feature level from which a queue has groups and a limit. */
export const GROUP_LEVEL = 10;
/** The largest job. A claim copies a job, so this bounds what a small request can write. */
export const JOB_BYTES_MAX = 260 * 1024;
/** The longest job ID, consumer name or `place`. */
export const NAME_BYTES_MAX = 512;
/** An upper bound of the size of a write without the prefix and the job. */
export const WRITE_BYTES_MAX = 2 * NAME_BYTES_MAX;
export const READY = 'ready/';
/** The most keys that an operation inspects to find a job or a free slot. */
const INSPECTED_KEYS_MAX = 64;

export type QueueView = Pick<RevisionWriter, 'live' | 'level'>;

export function groupOf({ level }: Pick<QueueView, 'level'>, job: ByteString): ByteString | undefined {
  return level < GROUP_LEVEL ? undefined : storedGroupId(job);
}

export function depthOf(keys: Pick<QueueView, 'live'>, prefix: ByteString): number {
  return parseCount(keys.live(`${prefix}depth`)?.value) ?? 0;
}

export class QueueWriter {
  readonly #writer: RevisionWriter;
  readonly #prefix: ByteString;
  readonly #limit: number | undefined;
  /** The depth, while it differs from the stored key. */
  #unstoredDepth: number | undefined;
  /** The last consumer that was found to support groups. */
  #supportedConsumer: ByteString | undefined;

  constructor(writer: RevisionWriter, prefix: ByteString) {
    this.#writer = writer;
    this.#prefix = prefix;
    this.#limit = writer.level < GROUP_LEVEL ? undefined : parseCount(writer.live(`${prefix}limit`)?.value);
  }

  get depth(): number {
    return this.#unstoredDepth ?? depthOf(this.#writer, this.#prefix);
  }

  /** From GROUP_LEVEL, the key changes only in `storeDepth`, so a batch of jobs writes it once. */
  changeDepth(change: number): void {
    this.#unstoredDepth = Math.max(0, this.depth + change);
    if (this.#writer.level < GROUP_LEVEL) this.storeDepth();
  }

  storeDepth(): void {
    if (this.#unstoredDepth !== undefined) this.#writer.set(`${this.#prefix}depth`, String(this.#unstoredDepth), 0n);
    this.#unstoredDepth = undefined;
  }

  /** Stores a job that has no place in its group. A ready job joins the end of the group. */
  join(place: ByteString, job: ByteString): void {
    const writer = this.#writer;
    const group = groupOf(writer, job);
    if (group === undefined) return void this.#store(place, job);
    if (!place.startsWith(READY)) return writer.set(this.#asideKey(group, this.#store(place, job, group)), '', 0n);
    const head = this.#headKey(group);
    const hasHead = writer.live(head) !== undefined;
    if (!hasHead) writer.set(head, '', 0n);
    // Jobs without a head are left after a deletion by hand. They keep their order until a consumer repairs the group.
    if (!hasHead && this.#firstJob(`waiting/${group}/`) === undefined) this.#store(place, job, group);
    else writer.set(`${this.#prefix}waiting/${group}/${formatPosition(writer.next)}`, job, 0n);
  }

  /** Stores the head of `group` at a new place. */
  moveHead(group: ByteString, place: ByteString, job: ByteString): void {
    const key = this.#store(place, job, group);
    this.#markHead(group, place.startsWith(READY) ? '' : key);
  }

  /** Removes the mark of a job that was at `key`. Returns false if it had none, and so was the head of its group. */
  unmarkAside(group: ByteString, key: ByteString): boolean {
    const mark = this.#asideKey(group, key.slice(this.#prefix.length));
    const wasAside = this.#writer.live(mark) !== undefined;
    this.#writer.delete(mark);
    return wasAside;
  }

  /** Replaces the head of a group with its next job. A head that still exists as a dead letter is set aside. */
  advance(group: ByteString): void {
    const writer = this.#writer;
    const head = this.#headKey(group);
    const key = writer.live(head)?.value ?? '';
    const isKept = key !== '' && key.length <= WRITE_BYTES_MAX && writer.live(this.#prefix + key) !== undefined;
    if (isKept) writer.set(this.#asideKey(group, key), '', 0n);
    // The mark is written again, so that a client that has compared its revision advances the group only once.
    writer.delete(head);
    const next = this.takeNext(group);
    if (next !== undefined) this.storeNext(group, next);
  }

  /** Stores the job that `takeNext` has returned behind the ready jobs. */
  storeNext(group: ByteString, job: ByteString): void {
    this.#store(READY, job, group);
  }

  /** Removes and returns the job after the head of `group`, which the caller must store as the new head. */
  takeNext(group: ByteString): ByteString | undefined {
    const next = this.#firstJob(`waiting/${group}/`);
    if (next === undefined) this.#writer.delete(this.#headKey(group));
    else {
      this.#writer.delete(next.key);
      this.#markHead(group, '');
    }
    return next?.value;
  }

  /** Removes and returns the oldest ready job. */
  takeReady(): ByteString | undefined {
    const job = this.#firstJob(READY);
    if (job !== undefined) this.#writer.delete(job.key);
    return job?.value;
  }

  /** Whether a slot of `consumer` may get a job. A job that `replaces` another leaves the number of active jobs unchanged. */
  admits(consumer: ByteString, { replaces }: { readonly replaces: boolean }): boolean {
    return this.#hasRoom(replaces ? 0 : 1) && this.#mayUse(consumer);
  }

  /**
   * Gives the oldest ready job to a free slot, and returns whether it did. Jobs and free slots wait at the same time only
   * because of a limit, or beside a consumer without support for groups.
   */
  fillSlot(): boolean {
    if (this.#writer.level < GROUP_LEVEL || !this.#hasRoom(1)) return false;
    const job = this.#firstJob(READY);
    const slot = job && this.#freeSlot();
    if (job === undefined || slot === undefined) return false;
    this.#writer.delete(job.key);
    this.#activate(slot, job.value);
    return true;
  }

  /** Stores a job at `place`, or in a free slot if the job is ready. Returns its key without the prefix. */
  #store(place: ByteString, job: ByteString, group?: ByteString): ByteString {
    const isReady = place.startsWith(READY);
    const isNext = isReady && (this.#limit === undefined || (this.#hasRoom(1) && this.#firstJob(READY) === undefined));
    const slot = isNext ? this.#freeSlot() : undefined;
    if (slot !== undefined) return this.#activate(slot, job);
    // The key names the group, so that a search for lost heads need not read the jobs.
    const key = place + formatPosition(this.#writer.next) + (isReady && group !== undefined ? `/${group}` : '');
    this.#writer.set(this.#prefix + key, job, 0n);
    return key;
  }

  #activate(slot: KeyValue, job: ByteString): ByteString {
    const key = `active/${slot.value}`;
    this.#writer.delete(slot.key);
    this.#writer.set(this.#prefix + key, job, 0n);
    return key;
  }

  #firstJob(directory: ByteString): KeyValue | undefined {
    const fits = (kv: KeyValue): boolean =>
      kv.key.length <= this.#prefix.length + WRITE_BYTES_MAX && kv.value.length <= JOB_BYTES_MAX;
    return this.#writer.find(prefixKeyRange(this.#prefix + directory), fits, INSPECTED_KEYS_MAX);
  }

  #freeSlot(): KeyValue | undefined {
    const prefix = this.#prefix;
    const isFree = ({ key, value }: KeyValue): boolean =>
      key.length + value.length <= prefix.length + 2 * WRITE_BYTES_MAX &&
      this.#writer.live(`${prefix}active/${value}`) === undefined &&
      this.#mayUse(value.slice(0, value.lastIndexOf('/')));
    return this.#writer.find(prefixKeyRange(`${prefix}idle/`), isFree, INSPECTED_KEYS_MAX);
  }

  #hasRoom(jobs: number): boolean {
    return (
      this.#limit === undefined || this.#writer.count(prefixKeyRange(`${this.#prefix}active/`)) + jobs <= this.#limit
    );
  }

  /** A consumer of 0.10.0 gets no job of a queue with groups or a limit. */
  #mayUse(consumer: ByteString): boolean {
    const writer = this.#writer;
    if (writer.level < GROUP_LEVEL || consumer === this.#supportedConsumer) return true;
    if (writer.live(`${this.#prefix}consumers/${consumer}`)?.value.startsWith(GROUP_CONSUMER_START) === true) {
      this.#supportedConsumer = consumer;
      return true;
    }
    return (
      this.#limit === undefined && writer.find(prefixKeyRange(`${this.#prefix}heads/`), () => true, 1) === undefined
    );
  }

  #markHead(group: ByteString, key: ByteString): void {
    const head = this.#headKey(group);
    if (this.#writer.live(head)?.value !== key) this.#writer.set(head, key, 0n);
  }

  #headKey(group: ByteString): ByteString {
    return `${this.#prefix}heads/${group}`;
  }

  #asideKey(group: ByteString, key: ByteString): ByteString {
    return `${this.#prefix}aside/${group}/${key}`;
  }
}
