/**
 * A hand-written fast codec for keepalive messages, because a client with many leases sends hundreds at once. The
 * output equals that of the generated code, which also decodes any request in an unusual encoding.
 */
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../proto/gen/etcd/lease.ts';
import { WireReader } from '../../lib/wire-reader.ts';
import { WireWriter } from '../../lib/wire-writer.ts';
import type { LeaseKeepAliveReply } from '../../member/lease-member.ts';
import type { Header } from '../../member/member.ts';
import { decodeMessage, encodeMessage } from '../framing/codec.ts';
import { headerToWire } from '../kv/kv-response.ts';
import type { Message } from '../framing/message-bundle.ts';

/** LeaseKeepAliveRequest.ID: field 1, a varint. */
const REQUEST_ID_TAG = 1 << 3;
/** LeaseKeepAliveResponse.ID and TTL: fields 2 and 3, varints. */
const ID_TAG = 2 << 3;
const TTL_TAG = 3 << 3;
/** The maximum size of the ID and TTL fields together, including their tags. */
const NUMBERS_BYTES_MAX = 22;

/** The response with the lease ID 0, which requests a renewal of all bound leases. All its fields have default values. */
export const REBIND_REQUEST: Buffer = Buffer.alloc(0);

/** Decodes a LeaseKeepAliveRequest. Throws MalformedMessage. */
export function decodeRenewal(bytes: Buffer): LeaseKeepAliveRequest {
  const reader = new WireReader(bytes);
  if (reader.has(REQUEST_ID_TAG)) {
    const id = reader.varint64();
    if (reader.isAt(bytes.length)) return { ID: id };
  }
  return decodeMessage(LeaseKeepAliveRequest, bytes);
}

/** All streams share this writer, because a writer keeps a buffer of 64 KiB. */
const writer = new WireWriter();

/** Encodes keepalive responses. The header rarely changes, so it is encoded once and shared between responses. */
export class RenewalEncoder {
  #header: Header | undefined;
  #headerField: Buffer = Buffer.alloc(0);

  encode({ header, id, ttl, epoch }: LeaseKeepAliveReply): Message {
    if (epoch !== undefined) {
      const fields = { header: undefined, ID: id, TTL: ttl, bindingEpoch: epoch };
      return [this.#fieldOf(header), encodeMessage(LeaseKeepAliveResponse, fields)];
    }
    writer.begin(NUMBERS_BYTES_MAX);
    if (id !== 0n) {
      writer.byte(ID_TAG);
      writer.varint64(id);
    }
    if (ttl !== 0n) {
      writer.byte(TTL_TAG);
      writer.varint64(ttl);
    }
    return [this.#fieldOf(header), writer.take()];
  }

  #fieldOf(header: Header): Buffer {
    const known = this.#header;
    if (known?.revision !== header.revision || known.raftTerm !== header.raftTerm) {
      // Only the revision and term of a header can change: the cluster ID and member ID are constant.
      this.#header = header;
      this.#headerField = encodeMessage(LeaseKeepAliveResponse, { header: headerToWire(header), ID: 0n, TTL: 0n });
    }
    return this.#headerField;
  }
}
