/**
 * The two operations of a work queue (adr/0035). A queue is a set of ordinary keys under one prefix:
 *
 *   ready/POSITION            a job that waits for a consumer
 *   idle/SLOT/CONSUMER        a consumer's free slot, on its lease. The value is CONSUMER/SLOT
 *   active/CONSUMER/SLOT      a job that a consumer runs. Its modRevision is the fencing token of the attempt
 *   ids/ID, depth             the IDs and the number of the unfinished jobs. The value of an ID is empty, or its rerun:
 *                             the job that takes over the ID when the current job completes or dies
 *
 * `enqueue` gives a job to a free slot, and `claim` gives a slot the oldest job, so jobs and free slots never wait at the
 * same time. Clients can write any of these keys, so both operations must accept every state.
 */
import { SLOT_DIGITS } from '#common/recipes/queue.js';
import { countLeading } from '../../lib/binary-search.js';
import { type ByteString, compareByteStrings } from '../../lib/bytes.js';
import type { ClaimOp, EnqueueOp, PlainOp } from '../model/command.js';
import { prefixKeyRange } from '../model/key-range.js';
import { type Refusal, refuse } from '../model/refusal.js';
import type { KeyValue, TxnOpResult } from '../model/result.js';
import type { RevisionWriter } from '../mvcc/revision-writer.js';
import type { WriteSize } from '../mvcc/write-size.js';
import { checkPositionFree, formatPosition } from './append.js';
import { checkKey, checkLease, type OpKind } from './op-kind.js';

/** The largest job. A claim copies a job, so this bounds what a small request can write. */
export const JOB_BYTES_MAX = 260 * 1024;
/** The longest job ID, consumer name or `place`. */
const NAME_BYTES_MAX = 512;
const SLOT_MAX = 10 ** SLOT_DIGITS - 1;
/** An upper bound of the writes of one operation, and of each write's size without the prefix and the job. */
const WRITES_MAX = 4;
const WRITE_BYTES_MAX = 2 * NAME_BYTES_MAX;
/** The most keys that an operation inspects to find a job or a free slot. Only keys written by hand are skipped. */
const INSPECTED_KEYS_MAX = 64;
const READY = 'ready/';
const DEAD_PLACE = /^dead\/([^/]+)\/$/;
export const RERUN_LEVEL = 6;
const DEPTH = /^\d{1,15}$/;

const COMMON = {
  level: 5,
  putsKey: false,
  range: ({ key }: EnqueueOp | ClaimOp) => prefixKeyRange(key),
  rights: () => 'readWrite' as const,
};

export const ENQUEUE: OpKind<EnqueueOp> = {
  ...COMMON,
  needsSpace: true,
  check: ({ key, value, id, place }) =>
    checkKey(key, 'enqueue') ??
    checkLength('job', value, JOB_BYTES_MAX) ??
    checkLength('job ID', id, NAME_BYTES_MAX) ??
    checkLength('place', place, NAME_BYTES_MAX),
  validate(op, view) {
    const taken = checkPositionFree(view.store, op.key + op.place);
    if (taken !== undefined || op.maxDepth === 0 || isDuplicate(view, op)) return taken;
    const depth = depthOf(view, op.key) + view.countRepeats(op.key);
    return depth < op.maxDepth ? undefined : refuse('QUEUE_FULL', `${depth} jobs, and the limit is ${op.maxDepth}`);
  },
  measure: (op, size, store) =>
    measure(op.key, op.value.length, size) ??
    // A later operation of the same transaction can copy a new rerun.
    measureRerun(op.key, op.isRerun === true ? op.value : rerunOf(store, op.key, dyingIdOf(op)), size),
  execute(op, writer) {
    const { key: prefix, value, id, place } = op;
    if (op.maxDepth > 0) {
      if (isDuplicate(writer, op)) {
        if (op.isRerun === true) addRerun(writer, op);
        return depthResult(writer, prefix, op.isRerun === true);
      }
      if (id !== '') writer.set(`${prefix}ids/${id}`, '', 0n);
      writer.set(`${prefix}depth`, String(depthOf(writer, prefix) + 1), 0n);
    }
    const dyingId = dyingIdOf(op);
    const rerun = rerunOf(writer, prefix, dyingId);
    if (rerun === undefined) dispatch(writer, prefix, place, value);
    else startRerun(writer, prefix, dyingId, rerun);
    return depthResult(writer, prefix, true);
  },
};

export const CLAIM: OpKind<ClaimOp> = {
  ...COMMON,
  // Running consumers can complete jobs during a NOSPACE alarm, which frees space.
  needsSpace: false,
  check: ({ key, consumer, slot, token, id }) =>
    checkKey(key, 'claim') ??
    checkLength('consumer name', consumer, NAME_BYTES_MAX) ??
    checkLength('job ID', id, NAME_BYTES_MAX) ??
    (Number.isSafeInteger(token) && token >= 0
      ? undefined
      : refuse('INVALID_QUEUE', `token ${token} is no revision`)) ??
    (slot <= SLOT_MAX ? undefined : refuse('INVALID_QUEUE', `slot ${slot}, and the highest is ${SLOT_MAX}`)),
  validate(op, view) {
    const noLease = checkLease(view.store, op);
    if (op.token === 0) return noLease;
    const isCurrent = noLease === undefined && view.live(slotKeys(op).active)?.modRevision === op.token;
    return isCurrent ? undefined : refuse('FENCED', `the attempt with token ${op.token} has ended`);
  },
  measure: (op, size, store) =>
    measure(op.key, JOB_BYTES_MAX, size) ??
    measureRerun(op.key, rerunOf(store, op.key, op.id), size) ??
    size.attach(slotKeys(op).idle, op.lease),
  execute(op, writer) {
    const { key: prefix, lease } = op;
    const { name, active, idle } = slotKeys(op);
    // The slot is in use already, or an earlier operation of the transaction has ended the attempt.
    if ((writer.live(active)?.modRevision ?? 0) !== op.token) return depthResult(writer, prefix, false);
    const completes = op.token > 0 && op.isDone;
    const rerun = completes ? rerunOf(writer, prefix, op.id) : undefined;
    if (completes && rerun === undefined) {
      writer.delete(`${prefix}ids/${op.id}`);
      writer.set(`${prefix}depth`, String(Math.max(0, depthOf(writer, prefix) - 1)), 0n);
    }
    const fits = (kv: KeyValue): boolean =>
      kv.key.length <= prefix.length + WRITE_BYTES_MAX && kv.value.length <= JOB_BYTES_MAX;
    const job = lease === 0n ? undefined : writer.find(prefixKeyRange(prefix + READY), fits, INSPECTED_KEYS_MAX);
    if (job === undefined) {
      writer.delete(active);
      if (lease !== 0n && writer.live(idle) === undefined) writer.set(idle, name, lease);
    } else {
      writer.delete(job.key);
      writer.set(active, job.value, 0n);
    }
    if (rerun !== undefined) startRerun(writer, prefix, op.id, rerun);
    return depthResult(writer, prefix, true);
  },
};

/** Stores a job at `place`, or in a free slot if the job is ready. */
function dispatch(writer: RevisionWriter, prefix: ByteString, place: ByteString, value: ByteString): void {
  const isFree = (kv: KeyValue): boolean =>
    kv.key.length + kv.value.length <= prefix.length + 2 * WRITE_BYTES_MAX &&
    writer.live(`${prefix}active/${kv.value}`) === undefined;
  const slot = place.startsWith(READY)
    ? writer.find(prefixKeyRange(`${prefix}idle/`), isFree, INSPECTED_KEYS_MAX)
    : undefined;
  if (slot !== undefined) writer.delete(slot.key);
  writer.set(prefix + (slot === undefined ? place + formatPosition(writer.next) : `active/${slot.value}`), value, 0n);
}

/** Returns the ID of the job that `op` makes a dead letter, or an empty string. */
function dyingIdOf({ place, maxDepth }: EnqueueOp): ByteString {
  return maxDepth === 0 ? (DEAD_PLACE.exec(place)?.[1] ?? '') : '';
}

function rerunOf(
  keys: Pick<RevisionWriter, 'live' | 'level'>,
  prefix: ByteString,
  id: ByteString,
): ByteString | undefined {
  if (keys.level < RERUN_LEVEL || id === '') return undefined;
  const value = keys.live(`${prefix}ids/${id}`)?.value ?? '';
  return value === '' || value.length > JOB_BYTES_MAX ? undefined : value;
}

/** A dead letter never completes, so its rerun replaces it at once. */
function addRerun(writer: RevisionWriter, { key: prefix, id, value }: EnqueueOp): void {
  const fits = (kv: KeyValue): boolean => kv.key.length <= prefix.length + WRITE_BYTES_MAX;
  const dead = writer.find(prefixKeyRange(`${prefix}dead/${id}/`), fits, 1);
  if (dead === undefined) writer.set(`${prefix}ids/${id}`, value, 0n);
  else {
    writer.delete(dead.key);
    startRerun(writer, prefix, id, value);
  }
}

function startRerun(writer: RevisionWriter, prefix: ByteString, id: ByteString, value: ByteString): void {
  writer.set(`${prefix}ids/${id}`, '', 0n);
  dispatch(writer, prefix, READY, value);
}

function measureRerun(prefix: ByteString, rerun: ByteString | undefined, size: WriteSize): Refusal | undefined {
  return rerun === undefined ? undefined : measure(prefix, rerun.length, size);
}

/** Rejects a transaction that also writes a key of one of its queues, because that write could not be validated. */
export function checkBesideQueues(ops: readonly PlainOp[], writtenKeys: readonly ByteString[]): Refusal | undefined {
  const prefixes = ops.flatMap(({ kind, key }) => (kind === 'enqueue' || kind === 'claim' ? [key] : []));
  if (prefixes.length === 0) return undefined;
  const sorted = writtenKeys.toSorted(compareByteStrings);
  const firstFrom = (prefix: ByteString): number => countLeading(sorted.length, (at) => (sorted[at] ?? '') < prefix);
  const overlaps = prefixes.some((prefix) => sorted[firstFrom(prefix)]?.startsWith(prefix) === true);
  return overlaps ? refuse('DUPLICATE_KEY', 'the transaction uses a queue and also writes one of its keys') : undefined;
}

type Keys = Pick<RevisionWriter, 'live'>;

/** The slot number comes first in an idle key, so that every consumer gets one job before any gets a second. */
export function slotKeys({
  key: prefix,
  consumer,
  slot,
}: ClaimOp): Readonly<Record<'name' | 'active' | 'idle', ByteString>> {
  const number = String(slot).padStart(SLOT_DIGITS, '0');
  const name = `${consumer}/${number}`;
  return { name, active: `${prefix}active/${name}`, idle: `${prefix}idle/${number}/${consumer}` };
}

function isDuplicate(keys: Keys, { key: prefix, id }: EnqueueOp): boolean {
  return id !== '' && keys.live(`${prefix}ids/${id}`) !== undefined;
}

function depthOf(keys: Keys, prefix: ByteString): number {
  const text = keys.live(`${prefix}depth`)?.value ?? '';
  return DEPTH.test(text) ? Number(text) : 0;
}

function depthResult(writer: RevisionWriter, prefix: ByteString, applied: boolean): TxnOpResult {
  return { kind: 'add', revision: writer.headerRevision, value: depthOf(writer, prefix), applied };
}

function measure(prefix: ByteString, jobBytes: number, size: WriteSize): Refusal | undefined {
  return size.addWrite(WRITES_MAX * (prefix.length + 2 * WRITE_BYTES_MAX) + jobBytes, WRITES_MAX);
}

function checkLength(what: string, bytes: ByteString, max: number): Refusal | undefined {
  if (bytes.length <= max) return undefined;
  return refuse('INVALID_QUEUE', `the ${what} has ${bytes.length} bytes, and the limit is ${max}`);
}
