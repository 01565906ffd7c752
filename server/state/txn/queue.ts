/**
 * The operations of a work queue, whose keys queue-writer.ts describes. `enqueue` gives a job to a free slot, `claim`
 * gives a slot the oldest job, and `dispatch` continues after a change of the limit or the removal of a job.
 */
import { GROUP_CONSUMER_START, groupOfId, isGroupId, withGroupId } from '../../../common/recipes/queue-groups.ts';
import { SLOT_DIGITS } from '../../../common/recipes/queue.ts';
import { countLeading } from '../../lib/binary-search.ts';
import { type ByteString, compareByteStrings } from '../../lib/bytes.ts';
import type { ClaimOp, DispatchOp, EnqueueOp, PlainOp } from '../model/command.ts';
import { prefixKeyRange } from '../model/key-range.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type { KeyValue, TxnOpResult } from '../model/result.ts';
import type { RevisionWriter } from '../mvcc/revision-writer.ts';
import type { Store } from '../mvcc/store.ts';
import type { WriteSize } from '../mvcc/write-size.ts';
import { checkPositionFree } from './append.ts';
import { checkKey, checkLease, type OpKind, type OpView } from './op-kind.ts';
import {
  depthOf,
  GROUP_LEVEL,
  groupOf,
  JOB_BYTES_MAX,
  NAME_BYTES_MAX,
  type QueueView,
  QueueWriter,
  READY,
  RERUN_LEVEL,
  WRITE_BYTES_MAX,
} from './queue-writer.ts';

const SLOT_MAX = 10 ** SLOT_DIGITS - 1;
/** An upper bound of the writes that move one job. */
const WRITES_MAX = 4;
/** The most jobs that one `dispatch` gives to free slots. */
const DISPATCHED_JOBS_MAX = 32;
/** The most consumers whose records a new job with a group inspects. A later one gets no such job either. */
const INSPECTED_CONSUMERS_MAX = 256;
const DEAD_PLACE = /^dead\/([^/]+)\/$/;

const COMMON = {
  level: 5,
  putsKey: false,
  range: ({ key }: EnqueueOp | ClaimOp | DispatchOp) => prefixKeyRange(key),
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
    const refusal = checkPositionFree(view.store, op.key + op.place) ?? checkConsumers(op, view.store);
    if (refusal !== undefined || op.maxDepth === 0 || isDuplicate(view, op)) return refusal;
    const depth = depthOf(view, op.key) + view.countRepeats(op.key);
    if (depth >= op.maxDepth) return refuse('QUEUE_FULL', `${depth} jobs, and the limit is ${op.maxDepth}`);
    return checkGroupDepth(op, view, depth);
  },
  measure: (op, size, store) =>
    measure(op.key, op.value.length, size) ??
    // A later operation of the same transaction can copy a new rerun.
    measureRerun(op.key, op.isRerun === true ? op.value : rerunOf(store, op.key, dyingIdOf(op)), size) ??
    (groupOf(store, op.value) === undefined ? undefined : measure(op.key, 0, size)) ??
    // The next job of a group moves up, and another job can get a slot.
    (movesOtherJobs(op, store) ? measureJobs(op.key, 2, size) : undefined),
  ...sharingQueue<EnqueueOp>((op, queue, writer) => {
    const { key: prefix, value, id, place } = op;
    if (op.maxDepth === 0) move(queue, writer, op);
    else if (!isDuplicate(writer, op)) {
      if (id !== '') writer.set(`${prefix}ids/${id}`, '', 0n);
      queue.changeDepth(1);
      queue.join(place, value);
    } else if (op.isRerun === true) addRerun(queue, writer, op);
    else return false;
    return true;
  }),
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
    measureJobs(op.key, 1, size) ??
    // With groups, a claim also moves the next job of a group up, and can close its slot and fill another.
    (store.level < GROUP_LEVEL ? undefined : (measureJobs(op.key, 1, size) ?? measure(op.key, 0, size))) ??
    measureRerun(op.key, rerunOf(store, op.key, op.id), size) ??
    size.attach(slotKeys(op).idle, op.lease),
  ...sharingQueue<ClaimOp>((op, queue, writer) => {
    const { key: prefix, lease } = op;
    const { name, active, idle } = slotKeys(op);
    const ending = writer.live(active);
    // The slot is in use already, or an earlier operation of the transaction has ended the attempt.
    if ((ending?.modRevision ?? 0) !== op.token) return false;
    const completed = op.isDone ? ending : undefined;
    const rerun = completed && rerunOf(writer, prefix, op.id);
    if (completed !== undefined && rerun === undefined) {
      writer.delete(`${prefix}ids/${op.id}`);
      queue.changeDepth(-1);
    }
    const mayTake = lease !== 0n && queue.admits(op.consumer, { replaces: ending !== undefined });
    const ready = mayTake ? queue.takeReady() : undefined;
    const group = completed && groupOf(writer, completed.value);
    const next = group === undefined ? undefined : queue.takeNext(group);
    // The next job of the group goes behind the ready jobs. If there is none, it stays in this slot.
    const takesNextOfGroup = mayTake && ready === undefined;
    const job = takesNextOfGroup ? next : ready;
    if (job === undefined) {
      writer.delete(active);
      if (lease !== 0n && writer.live(idle) === undefined) writer.set(idle, name, lease);
    } else {
      if (ending === undefined && writer.level >= GROUP_LEVEL) writer.delete(idle);
      writer.set(active, job, 0n);
    }
    if (group !== undefined && next !== undefined && !takesNextOfGroup) queue.storeNext(group, next);
    if (rerun !== undefined) {
      writer.set(`${prefix}ids/${op.id}`, '', 0n);
      queue.join(READY, rerun);
    }
    if (job === undefined && !mayTake) queue.fillSlot();
    return true;
  }),
};

export const DISPATCH: OpKind<DispatchOp> = {
  ...COMMON,
  level: GROUP_LEVEL,
  // Consumers start, and operators unblock groups, during a NOSPACE alarm too.
  needsSpace: false,
  check: ({ key, group }) =>
    checkKey(key, 'dispatch') ??
    (group === '' || isGroupId(group) ? undefined : refuse('INVALID_QUEUE', 'the group is not percent-encoded')),
  measure: ({ key }, size) => measureJobs(key, DISPATCHED_JOBS_MAX + 2, size),
  execute({ key: prefix, limit, group }, writer) {
    if (limit === 0) writer.delete(`${prefix}limit`);
    else if (limit !== undefined) writer.set(`${prefix}limit`, String(limit), 0n);
    const queue = new QueueWriter(writer, prefix);
    if (group !== '') queue.advance(group);
    let filled = 0;
    while (filled < DISPATCHED_JOBS_MAX && queue.fillSlot()) filled += 1;
    return depthResult(queue, writer, filled < DISPATCHED_JOBS_MAX);
  },
};

/** Stores a job again, which the previous operation of the transaction has removed. */
function move(queue: QueueWriter, writer: RevisionWriter, op: EnqueueOp): void {
  const from = writer.lastDeleted?.key.startsWith(op.key) === true ? writer.lastDeleted : undefined;
  const value = from === undefined ? op.value : withFormerGroup(writer, op.value, from);
  const group = groupOf(writer, value);
  const wasAside = group !== undefined && from !== undefined && queue.unmarkAside(group, from.key);
  const headOf = wasAside ? undefined : group;
  const dyingId = dyingIdOf(op);
  const rerun = rerunOf(writer, op.key, dyingId);
  if (rerun === undefined && headOf !== undefined) queue.moveHead(headOf, op.place, value);
  else if (rerun === undefined) queue.join(op.place, value);
  if (headOf !== undefined && op.leavesGroup === true) queue.advance(headOf);
  if (rerun !== undefined) {
    writer.set(`${op.key}ids/${dyingId}`, '', 0n);
    replaceDeadLetter(queue, writer, rerun, op.leavesGroup === true ? undefined : headOf);
  }
  queue.fillSlot();
}

/** A client of 0.10.0 omits the group when it requeues or releases a job. */
function withFormerGroup(keys: QueueView, job: ByteString, from: KeyValue): ByteString {
  const group = groupOf(keys, job) === undefined ? groupOf(keys, from.value) : undefined;
  const restored = group === undefined ? job : withGroupId(job, group);
  return restored.length <= JOB_BYTES_MAX ? restored : job;
}

/** A dead letter never completes, so its rerun replaces it at once. */
function addRerun(queue: QueueWriter, writer: RevisionWriter, { key: prefix, id, value }: EnqueueOp): void {
  const fits = (kv: KeyValue): boolean => kv.key.length <= prefix.length + WRITE_BYTES_MAX;
  const dead = writer.find(prefixKeyRange(`${prefix}dead/${id}/`), fits, 1);
  if (dead === undefined) return writer.set(`${prefix}ids/${id}`, value, 0n);
  writer.delete(dead.key);
  writer.set(`${prefix}ids/${id}`, '', 0n);
  const group = groupOf(writer, dead.value);
  replaceDeadLetter(
    queue,
    writer,
    value,
    group === undefined || queue.unmarkAside(group, dead.key) ? undefined : group,
  );
}

/** `headOf` is the group whose head the dead letter was. A rerun of that group takes over its place. */
function replaceDeadLetter(
  queue: QueueWriter,
  keys: QueueView,
  rerun: ByteString,
  headOf: ByteString | undefined,
): void {
  if (headOf !== undefined && headOf === groupOf(keys, rerun)) return queue.moveHead(headOf, READY, rerun);
  if (headOf !== undefined) queue.advance(headOf);
  queue.join(READY, rerun);
}

/** Returns the ID of the job that `op` makes a dead letter, or an empty string. */
function dyingIdOf({ place, maxDepth }: EnqueueOp): ByteString {
  return maxDepth === 0 ? (DEAD_PLACE.exec(place)?.[1] ?? '') : '';
}

function rerunOf(keys: QueueView, prefix: ByteString, id: ByteString): ByteString | undefined {
  if (keys.level < RERUN_LEVEL || id === '') return undefined;
  const value = keys.live(`${prefix}ids/${id}`)?.value ?? '';
  return value === '' || value.length > JOB_BYTES_MAX ? undefined : value;
}

/** Rejects a new job with a group while the queue has a consumer of 0.10.0, which would then get no further job. */
function checkConsumers({ key: prefix, maxGroupDepth }: EnqueueOp, store: Store): Refusal | undefined {
  if (maxGroupDepth === undefined) return undefined;
  let left = INSPECTED_CONSUMERS_MAX;
  let areAllSupported = true;
  store.everyLive(prefixKeyRange(`${prefix}consumers/`), ({ value }) => {
    areAllSupported = value.startsWith(GROUP_CONSUMER_START);
    return areAllSupported && (left -= 1) > 0;
  });
  return areAllSupported ? undefined : refuse('UNIMPLEMENTED', 'the queue has a consumer of a release before 0.11.0');
}

/** `queueDepth` includes the earlier jobs of the transaction. */
function checkGroupDepth(op: EnqueueOp, view: OpView, queueDepth: number): Refusal | undefined {
  const { key: prefix, maxDepth, maxGroupDepth } = op;
  const group = groupOf(view.store, op.value);
  if (group === undefined || maxGroupDepth === undefined) return undefined;
  const head = view.live(`${prefix}heads/${group}`);
  const count = (directory: string): number => view.store.countLive(prefixKeyRange(`${prefix}${directory}/${group}/`));
  const depth =
    Number(head !== undefined) + count('waiting') + count('aside') + view.countRepeats(`${prefix}heads/${group}`);
  const name = (): string => JSON.stringify(groupOfId(group));
  if (depth >= maxGroupDepth)
    return refuse('QUEUE_FULL', `the group ${name()} has ${depth} jobs, and the limit is ${maxGroupDepth}`);
  // Blocked groups never drain, so a few of them would otherwise fill the queue for all others.
  if (head?.value.startsWith('dead/') !== true || 2 * queueDepth <= maxDepth) return undefined;
  return refuse(
    'QUEUE_FULL',
    `a dead letter blocks the group ${name()}, and the queue has ${queueDepth} jobs, more than half of ${maxDepth}`,
  );
}

/** Whether `op` stores a job again, or replaces a dead letter. */
function movesOtherJobs({ key: prefix, id, maxDepth, isRerun }: EnqueueOp, store: Store): boolean {
  if (store.level < GROUP_LEVEL) return false;
  return maxDepth === 0 || (isRerun === true && store.countLive(prefixKeyRange(`${prefix}dead/${id}/`)) > 0);
}

/** Rejects a transaction that also writes a key of one of its queues, because that write could not be validated. */
export function checkBesideQueues(ops: readonly PlainOp[], writtenKeys: readonly ByteString[]): Refusal | undefined {
  const queueOps = ops.filter(({ kind }) => kind === 'enqueue' || kind === 'claim' || kind === 'dispatch');
  if (queueOps.length === 0) return undefined;
  const sorted = writtenKeys.toSorted(compareByteStrings);
  const overlaps = queueOps.some(({ kind, key: prefix }) => {
    const first = countLeading(sorted.length, (at) => (sorted[at] ?? '') < prefix);
    // `dispatch` leaves the depth alone, so that the transaction that deletes a job can lower it.
    const next = kind === 'dispatch' && sorted[first] === `${prefix}depth` ? first + 1 : first;
    return sorted[next]?.startsWith(prefix) === true;
  });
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

function depthResult(queue: QueueWriter, writer: RevisionWriter, applied: boolean): TxnOpResult {
  return { kind: 'add', revision: writer.headerRevision, value: queue.depth, applied };
}

/** Runs consecutive operations on one queue with one QueueWriter. `run` returns whether its operation had an effect. */
function sharingQueue<Op extends EnqueueOp | ClaimOp>(
  run: (op: Op, queue: QueueWriter, writer: RevisionWriter) => boolean,
): Pick<OpKind<Op>, 'execute' | 'executeAll'> {
  const executeAll = (ops: readonly [Op, ...Op[]], writer: RevisionWriter): readonly TxnOpResult[] => {
    const queue = new QueueWriter(writer, ops[0].key);
    const results = ops.map((op) => depthResult(queue, writer, run(op, queue, writer)));
    queue.storeDepth();
    return results;
  };
  return { executeAll, execute: (op, writer) => executeAll([op], writer)[0] as TxnOpResult };
}

function measure(prefix: ByteString, jobBytes: number, size: WriteSize, jobs = 1): Refusal | undefined {
  return size.addWrite(jobs * (WRITES_MAX * (prefix.length + 2 * WRITE_BYTES_MAX) + jobBytes), jobs * WRITES_MAX);
}

/** Counts the moves of stored jobs, whose sizes are not known before the transaction runs. */
function measureJobs(prefix: ByteString, jobs: number, size: WriteSize): Refusal | undefined {
  return measure(prefix, JOB_BYTES_MAX, size, jobs);
}

function measureRerun(prefix: ByteString, rerun: ByteString | undefined, size: WriteSize): Refusal | undefined {
  return rerun === undefined ? undefined : measure(prefix, rerun.length, size);
}

function checkLength(what: string, bytes: ByteString, max: number): Refusal | undefined {
  if (bytes.length <= max) return undefined;
  return refuse('INVALID_QUEUE', `the ${what} has ${bytes.length} bytes, and the limit is ${max}`);
}
