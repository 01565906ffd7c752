/** Converts Raft messages between the core's types and the protobuf messages that members exchange. */
import type * as wire from '../../../proto/gen/quorate/internal/raft.ts';
import { InvariantError, assertNever } from '../../../common/assert.ts';
import { safeInteger } from '../../lib/integers.ts';
import type { AppendRequest, Message, SnapshotMeta } from '../../raft/types.ts';
import { snapshotMetaFrom, snapshotMetaMessage } from '../../storage/codec/codec.ts';
import { decodeEntry } from '../../storage/codec/entry-codec.ts';

function metaFromWire(meta: wire.SnapshotMeta | undefined): SnapshotMeta {
  if (meta?.conf === undefined) throw new InvariantError('a snapshot without its configuration');
  return snapshotMetaFrom(meta);
}

/** Converts a message to protobuf. AppendRequests have their own encoder in append-codec.ts. */
export function messageToWire(message: Exclude<Message, AppendRequest>): wire.RaftMessage {
  const { from, to, term } = message;
  return { from, to, term: BigInt(term), message: bodyToWire(message) };
}

function bodyToWire(message: Exclude<Message, AppendRequest>): wire.RaftMessage['message'] {
  switch (message.type) {
    case 'voteRequest': {
      const { pre, transfer } = message;
      const last = { lastIndex: BigInt(message.lastIndex), lastTerm: BigInt(message.lastTerm) };
      return { $case: 'voteRequest', value: { pre, transfer, ...last } };
    }
    case 'voteResponse':
      return { $case: 'voteResponse', value: { pre: message.pre, granted: message.granted } };
    case 'appendResponse': {
      const { accepted, index, hintIndex, hintTerm } = message;
      return {
        $case: 'appendResponse',
        value: { accepted, index: BigInt(index), hintIndex: BigInt(hintIndex), hintTerm: BigInt(hintTerm) },
      };
    }
    case 'heartbeat': {
      const { commit, readToken } = message;
      const view = message.view && { ...message.view, applied: BigInt(message.view.applied) };
      return { $case: 'heartbeat', value: { commit: BigInt(commit), readToken: BigInt(readToken), view } };
    }
    case 'heartbeatResponse':
      return { $case: 'heartbeatResponse', value: { readToken: BigInt(message.readToken), delays: message.delays } };
    case 'installSnapshot':
      return { $case: 'installSnapshot', value: { meta: snapshotMetaMessage(message.meta) } };
    case 'timeoutNow':
      return { $case: 'timeoutNow', value: { isSlow: message.isSlow === true } };
    case 'readIndexRequest':
      return { $case: 'readIndexRequest', value: { token: BigInt(message.token) } };
    case 'readIndexResponse': {
      const { token, index } = message;
      return { $case: 'readIndexResponse', value: { token: BigInt(token), index: BigInt(index) } };
    }
    default:
      return assertNever(message);
  }
}

/** Returns undefined for an unknown message type. A newer release may send one, and dropping it is safe. */
export function messageFromWire({ from, to, term, message }: wire.RaftMessage): Message | undefined {
  const envelope = { from, to, term: safeInteger(term) };
  switch (message?.$case) {
    case undefined:
      return undefined;
    case 'voteRequest': {
      const { pre, transfer, lastIndex, lastTerm } = message.value;
      const last = { lastIndex: safeInteger(lastIndex), lastTerm: safeInteger(lastTerm) };
      return { type: 'voteRequest', ...envelope, pre, transfer, ...last };
    }
    case 'voteResponse':
      return { type: 'voteResponse', ...envelope, ...message.value };
    case 'appendRequest': {
      const { prevIndex, prevTerm, entries, commit } = message.value;
      const prev = { prevIndex: safeInteger(prevIndex), prevTerm: safeInteger(prevTerm) };
      return {
        type: 'appendRequest',
        ...envelope,
        ...prev,
        entries: entries.map(decodeEntry),
        commit: safeInteger(commit),
      };
    }
    case 'appendResponse': {
      const { accepted, index, hintIndex, hintTerm } = message.value;
      // Every write is acknowledged by each follower, and object spread would cost more than the decoding.
      return {
        type: 'appendResponse',
        from,
        to,
        term: envelope.term,
        accepted,
        index: safeInteger(index),
        hintIndex: safeInteger(hintIndex),
        hintTerm: safeInteger(hintTerm),
      };
    }
    case 'heartbeat': {
      const { commit, readToken, view } = message.value;
      const added = view && { view: { ...view, applied: safeInteger(view.applied) } };
      return {
        type: 'heartbeat',
        ...envelope,
        commit: safeInteger(commit),
        readToken: safeInteger(readToken),
        ...added,
      };
    }
    case 'heartbeatResponse': {
      const { readToken, delays } = message.value;
      return { type: 'heartbeatResponse', ...envelope, readToken: safeInteger(readToken), ...(delays && { delays }) };
    }
    case 'installSnapshot':
      return { type: 'installSnapshot', ...envelope, meta: metaFromWire(message.value.meta) };
    case 'timeoutNow':
      return { type: 'timeoutNow', ...envelope, ...(message.value.isSlow && { isSlow: true }) };
    case 'readIndexRequest':
      return { type: 'readIndexRequest', ...envelope, token: safeInteger(message.value.token) };
    case 'readIndexResponse': {
      const { token, index } = message.value;
      return { type: 'readIndexResponse', ...envelope, token: safeInteger(token), index: safeInteger(index) };
    }
    default:
      return assertNever(message);
  }
}
