/**
 * The stored form of a queue. The server's operations `enqueue` and `claim` own the keys `ready/`, `idle/`, `active/`,
 * `ids/` and `depth`. Clients add `delayed/DUE/POSITION`, `dead/ID/POSITION` and `consumers/LEASE`.
 */
import { traceWork } from '../../api/tracing.js';
import { Op } from '../../api/txn.js';
import { type LeaseId, leaseIdNumber } from '../../core/ids.js';
import { bufferFrom } from '../../wire/bytes.js';
import type { KeyValue } from '../../wire/key-value.js';
import type { AddResult } from '../../wire/txn-wire.js';
import { fieldsOf, isName, type WorkPorts } from '../runtime/worker.js';

/** A job is stored as one line of JSON with these fields, followed by its payload. */
export interface StoredJob {
  readonly id: string;
  /** The attempts that ended with an error. */
  readonly failures: number;
  /** The attempts whose consumer died or lost its lease. */
  readonly losses: number;
  /** Set in a dead letter, and for a stored value that is not a job. */
  readonly error?: string | undefined;
  readonly payload: Buffer;
}

/** A consumer's slot, and the attempt in it that ends. */
interface Claim {
  readonly consumer: LeaseId;
  readonly slot: number;
  readonly takesNext: boolean;
  readonly ending?: { readonly token: number; readonly id: string; readonly isDone: boolean };
}

export const PAYLOAD_BYTES_MAX = 256 * 1024;
/** With the longest ID and payload, a job still fits into the server's limit, even if JSON escapes every character. */
const ERROR_LENGTH_MAX = 500;
const DUE_DIGITS = 16;
export const BACK = 'ready/';
/** Sorts before the positions in `ready/`, so an interrupted job runs before those that arrived after it. */
export const FRONT = 'ready/+';
const EMPTY = Buffer.alloc(0);

export class QueueStore {
  readonly ports: WorkPorts;
  readonly name: string;
  readonly prefix: string;

  constructor(ports: WorkPorts, name: string) {
    this.ports = ports;
    this.name = name;
    this.prefix = `queue/${name}/`;
  }

  /** The members' wall-clock time, on which producers and consumers agree even if their own clocks differ. */
  now(): number {
    return Math.floor(this.ports.memberTime() ?? this.ports.clock.wallTime());
  }

  /** Returns the place of a job that may run after `delay` milliseconds. */
  placeAfter(delay: number): string {
    return delay === 0 ? BACK : `delayed/${String(this.now() + delay).padStart(DUE_DIGITS, '0')}/`;
  }

  /** Returns when the job with this key under `delayed/` may run. */
  dueAt(key: string): number {
    return Number.parseInt(key.slice(`${this.prefix}delayed/`.length), 10) || 0;
  }

  /** Returns the operation that adds a new job. */
  add(job: StoredJob, place: string, isUnique: boolean, maxDepth: number): Op<AddResult> {
    const fields = {
      value: encode(job),
      place: bufferFrom(place),
      id: isUnique ? bufferFrom(job.id) : EMPTY,
      maxDepth,
    };
    return new Op({ kind: 'enqueue', key: this.prefix, fields }, undefined, (result) => this.#trace('added', result));
  }

  /** Returns the operation that stores a job again, or makes it a dead letter if it has an `error`. */
  move(job: StoredJob, place: string): Op<unknown> {
    const where = job.error === undefined ? place : `dead/${job.id}/`;
    const fields = { value: encode(job), place: bufferFrom(where), id: EMPTY, maxDepth: 0 };
    return new Op({ kind: 'enqueue', key: this.prefix, fields });
  }

  claim({ consumer, slot, takesNext, ending }: Claim, onApplied?: () => void): Op<AddResult> {
    const { token = 0, id = '', isDone: done = false } = ending ?? {};
    const lease = takesNext ? leaseIdNumber(consumer) : 0n;
    const fields = { consumer: bufferFrom(consumer), slot, lease, token: BigInt(token), done, id: bufferFrom(id) };
    return new Op({ kind: 'claim', key: this.prefix, fields }, undefined, (result) => {
      if (done) this.#trace('completed', result);
      onApplied?.();
    });
  }

  #trace(outcome: string, { ok, value }: AddResult): void {
    if (ok) traceWork('queue.jobs', this.name, 1, outcome);
    traceWork('queue.depth', this.name, value);
  }
}

function encode({ id, failures, losses, error, payload }: StoredJob): Buffer {
  const header = JSON.stringify({ id, failures, losses, error: error?.slice(0, ERROR_LENGTH_MAX) });
  return Buffer.concat([Buffer.from(`${header}\n`), payload]);
}

/** Never throws. A value that another program wrote becomes a job with an `error`, and so a dead letter. */
export function decodeJob({ value, modRevision }: KeyValue): StoredJob {
  const bytes = bufferFrom(value);
  const end = bytes.indexOf('\n');
  const { id, failures, losses, error } = fieldsOf(bytes.toString('utf8', 0, end));
  const payload = bytes.subarray(end + 1);
  const isJob = isName(id) && typeof failures === 'number' && typeof losses === 'number';
  if (isJob && payload.length <= PAYLOAD_BYTES_MAX)
    return { id, failures, losses, error: typeof error === 'string' ? error : undefined, payload };
  const invalid = { id: `invalid-${modRevision}`, failures: 0, losses: 0, error: 'the stored value is not a job' };
  return { ...invalid, payload: bytes.subarray(0, PAYLOAD_BYTES_MAX) };
}
