/** Encodes the operations of a work queue, and decodes their responses. The field numbers are those of proto/etcd/kv.proto. */
import { type LeaseId, leaseIdNumber, type Revision } from '../core/ids.ts';
import type { ByteWriter } from './byte-writer.ts';
import type { Namespace } from './key-range.ts';
import type { ResponseReader } from './response-reader.ts';

/** `key` is the prefix of the queue. */
export type QueueOp = { readonly key: string } & (
  | { readonly kind: 'enqueue' | 'rerun'; readonly fields: EnqueueFields }
  | { readonly kind: 'groupEnqueue'; readonly fields: EnqueueFields & GroupFields }
  | { readonly kind: 'dispatch'; readonly fields: DispatchFields }
  | { readonly kind: 'claim'; readonly fields: ClaimFields }
);

type EnqueueFields = Readonly<{ value: Buffer; place: string; id: string; maxDepth: number }>;
type GroupFields = Readonly<{ rerun: boolean; maxGroupDepth: number; leavesGroup: boolean }>;
type DispatchFields = Readonly<{ limit: number | undefined; group: string }>;
type ClaimFields = Readonly<{
  consumer: string;
  slot: number;
  lease: LeaseId | undefined;
  token: number;
  done: boolean;
  id: string;
}>;

export function writeQueueRequest(writer: ByteWriter, namespace: Namespace, op: QueueOp): void {
  writer.bytes(1, namespace, op.key);
  if (op.kind === 'claim') return writeClaim(writer, op.fields);
  if (op.kind === 'dispatch') return writeDispatch(writer, op.fields);
  const { value, place, id, maxDepth } = op.fields;
  writer.bytes(2, undefined, value);
  writer.bytes(3, undefined, place);
  writer.bytes(4, undefined, id);
  writer.number(5, maxDepth);
  if (op.kind !== 'groupEnqueue') return;
  writer.boolean(6, op.fields.rerun);
  writer.number(7, op.fields.maxGroupDepth);
  writer.boolean(8, op.fields.leavesGroup);
}

function writeClaim(writer: ByteWriter, { consumer, slot, lease, token, done, id }: ClaimFields): void {
  writer.bytes(2, undefined, consumer);
  writer.number(3, slot);
  if (lease !== undefined) writer.bigint(4, leaseIdNumber(lease));
  writer.number(5, token);
  writer.boolean(6, done);
  writer.bytes(7, undefined, id);
}

function writeDispatch(writer: ByteWriter, { limit, group }: DispatchFields): void {
  if (limit !== undefined) writer.presentNumber(2, limit);
  writer.bytes(3, undefined, group);
}

/** Decodes an AddResponse whose value is the depth of a queue, and so never negative. */
export function readQueueResult(reader: ResponseReader): { ok: boolean; value: number; revision: Revision } {
  let ok = false;
  let value = 0;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === 10) reader.header();
    // The encoding of a sint64 doubles a positive number.
    else if (tag === 16) value = reader.number() / 2;
    else if (tag === 24) ok = reader.boolean();
    else reader.skip(tag);
  }
  return { ok, value, revision: reader.revision };
}
