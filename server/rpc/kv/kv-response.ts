/** Converts the member's results to the response messages of the KV service. */
import type {
  DeleteRangeResponse,
  PutResponse,
  RangeResponse,
  ResponseOp,
  TxnResponse,
} from '../../../proto/gen/etcd/kv.ts';
import type { ResponseHeader } from '../../../proto/gen/etcd/header.ts';
import type { KeyValue as WireKeyValue } from '../../../proto/gen/etcd/mvcc.ts';
import { bytesFrom } from '../../lib/bytes.ts';
import type { DeleteRangeReply, Header, PutReply, RangeReply, TxnReply, TxnOpReply } from '../../member/member.ts';
import type { KeyValue } from '../../state/model/result.ts';

/** The response header of a nested transaction, which is present but all zero. */
const emptyHeader: ResponseHeader = { clusterId: 0n, memberId: 0n, revision: 0n, raftTerm: 0n };

export function headerToWire(header: Header): ResponseHeader {
  return {
    clusterId: header.clusterId,
    memberId: header.memberId,
    revision: BigInt(header.revision),
    raftTerm: BigInt(header.raftTerm),
  };
}

/** Converts a result for a response that has no other field than its header. */
export function headerOnly({ header }: { readonly header: Header }): { readonly header: ResponseHeader } {
  return { header: headerToWire(header) };
}

/** Returns the response header of an operation inside a transaction. It holds only the revision. */
export function opHeader(revision: number): ResponseHeader {
  return { ...emptyHeader, revision: BigInt(revision) };
}

export function keyValueToWire(kv: KeyValue): WireKeyValue {
  return {
    key: bytesFrom(kv.key),
    value: bytesFrom(kv.value),
    createRevision: BigInt(kv.createRevision),
    modRevision: BigInt(kv.modRevision),
    version: BigInt(kv.version),
    lease: kv.lease,
  };
}

export function putToWire({ header, prevKv }: PutReply): PutResponse {
  return { header: headerToWire(header), prevKv: prevKv && keyValueToWire(prevKv) };
}

export function deleteRangeToWire({ header, deleted, prevKvs }: DeleteRangeReply): DeleteRangeResponse {
  return { header: headerToWire(header), deleted: BigInt(deleted), prevKvs: prevKvs.map(keyValueToWire) };
}

export function rangeToWire({ header, kvs, more, count }: RangeReply): RangeResponse {
  return { header: headerToWire(header), kvs: kvs.map(keyValueToWire), more, count: BigInt(count) };
}

export function txnToWire({ header, succeeded, results }: TxnReply): TxnResponse {
  return { header: headerToWire(header), succeeded, responses: results.map(opToWire) };
}

export function opToWire(op: TxnOpReply): ResponseOp {
  switch (op.kind) {
    case 'put': {
      const value = { header: opHeader(op.revision), prevKv: op.prevKv && keyValueToWire(op.prevKv) };
      return { response: { $case: 'responsePut', value } };
    }
    case 'deleteRange': {
      const prevKvs = op.prevKvs.map(keyValueToWire);
      const value = { header: opHeader(op.revision), deleted: BigInt(op.deleted), prevKvs };
      return { response: { $case: 'responseDeleteRange', value } };
    }
    case 'range': {
      const kvs = op.kvs.map(keyValueToWire);
      const value = { header: opHeader(op.revision), kvs, more: op.more, count: BigInt(op.count) };
      return { response: { $case: 'responseRange', value } };
    }
    case 'add': {
      const value = { header: opHeader(op.revision), value: BigInt(op.value), applied: op.applied };
      return { response: { $case: 'responseAdd', value } };
    }
    case 'append':
      return {
        response: { $case: 'responseAppend', value: { header: opHeader(op.revision), key: bytesFrom(op.key) } },
      };
    case 'txn': {
      const value = { header: emptyHeader, succeeded: op.succeeded, responses: op.results.map(opToWire) };
      return { response: { $case: 'responseTxn', value } };
    }
  }
}
