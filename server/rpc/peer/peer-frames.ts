/** Encodes and decodes the gRPC messages (frames) between peers: the hello handshake and all later traffic. */
import * as wire from '../../../proto/gen/quorate/internal/peer.ts';
import { assertNever } from '../../../common/assert.ts';
import { successionOf } from '../../../common/cluster-lineage.ts';
import { formatFinding } from '../../../common/member-findings.ts';
import { FEATURE_LEVEL, floorRefusal } from '../../lib/feature-level.ts';
import { safeInteger } from '../../lib/integers.ts';
import { memberName } from '../../lib/member-name.ts';
import { messageFromWire, messageToWire } from '../../node/codec/message-codec.ts';
import { stateCheckFromWire, stateCheckToWire } from '../../node/codec/state-check-codec.ts';
import type {
  Forward,
  ForwardRefusal,
  ForwardResult,
  LeaseAnswers,
  LeaseQuestions,
  PeerMessage,
  RefusedForward,
} from '../../node/ports.ts';
import { encodeAppendFrame, readAppendFrame } from './append-frame.ts';
import { decodeMessage, encodeBytes, encodeMessage } from '../framing/codec.ts';
import { isErrorCode } from '../call/errors.ts';

/** Incremented when the meaning of a frame changes. Peers with different versions reject each other. */
const PEER_PROTOCOL_VERSION = 1;
/** The version of a handshake through an address hint. The recipient must check the directory ID. */
const HINTED_PROTOCOL_VERSION = 2;

export type PeerChannel = 'control' | 'bulk';

export interface PeerIdentity {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** See `StoredIdentity.forcedFrom`. The cluster ID names only the last of these clusters. */
  readonly forcedFrom?: readonly bigint[] | undefined;
  /** This member's peer URLs, for peers whose membership does not include it yet. */
  readonly peerUrls?: readonly string[];
  /** A random ID of this process, by which peers detect a restart. Default: 0. */
  readonly processId?: bigint;
  /** The random ID that a peer must name when it dials an address hint. Default: 0. */
  readonly directoryId?: bigint;
  /** The Kubernetes namespace that all members share. Default: unknown, which matches every namespace. */
  readonly namespace?: string | undefined;
}

/** The rejection text for a removed member. Members of all releases match it, so it must not change. */
export const REMOVED = 'was removed from this cluster';

export function removalMessage(member: bigint): string {
  return `${memberName(member)} ${REMOVED}`;
}

export function helloFrame(identity: PeerIdentity, to: bigint, lane: string, toDirectoryId = 0n): Buffer {
  const value = hello(identity, to, lane, toDirectoryId);
  return encodeMessage(wire.PeerFrame, { frame: { $case: 'hello', value } });
}

/** Returns a handshake. A connection to an address hint must pass the hint's directory ID as `toDirectoryId`. */
export function hello(identity: PeerIdentity, to: bigint, lane: string, toDirectoryId = 0n): wire.Hello {
  const { clusterId, memberId: from, peerUrls = [], processId = 0n, directoryId = 0n, namespace = '' } = identity;
  const version = { protocolVersion: versionFor(toDirectoryId), level: FEATURE_LEVEL };
  const installation = { directoryId, toDirectoryId, namespace };
  return { ...version, ...installation, clusterId, from, to, lane, peerUrls: [...peerUrls], processId };
}

function versionFor(toDirectoryId: bigint): number {
  return toDirectoryId === 0n ? PEER_PROTOCOL_VERSION : HINTED_PROTOCOL_VERSION;
}

/** Returns the reason why a handshake belongs to another installation, whose cluster and member IDs may equal ours. */
export function installationRefusal(hello: wire.Hello, identity: PeerIdentity): string | undefined {
  const { directoryId, namespace = '' } = identity;
  if (namespace !== '' && hello.namespace !== '' && hello.namespace !== namespace) {
    return `namespace mismatch: ${hello.namespace}, this member's is ${namespace}`;
  }
  if (hello.toDirectoryId !== 0n && hello.toDirectoryId !== directoryId) {
    return 'data directory mismatch: the address hint belongs to another member';
  }
  return undefined;
}

/** Checks a peer's handshake. Returns the reason for rejecting the peer, or undefined if it is accepted. */
export function helloRefusal(
  hello: wire.Hello | undefined,
  identity: PeerIdentity,
  isRemoved: (id: bigint) => boolean,
): string | undefined {
  if (hello === undefined) return 'the stream does not open with a hello';
  if (hello.protocolVersion !== versionFor(hello.toDirectoryId)) {
    return `peer protocol version ${hello.protocolVersion}, this member speaks ${PEER_PROTOCOL_VERSION}`;
  }
  const foreign = installationRefusal(hello, identity);
  // `--force-new-cluster` has removed all members of the predecessor, even those that its log did not have yet.
  if (successionOf(identity.clusterId, hello.clusterId) === 'forced') return foreign ?? removalMessage(hello.from);
  if (identity.forcedFrom?.includes(hello.clusterId) === true) return foreign ?? removalMessage(hello.from);
  if (hello.clusterId !== identity.clusterId) {
    return formatFinding('cluster-mismatch', { callerClusterId: hello.clusterId, clusterId: identity.clusterId });
  }
  if (foreign !== undefined) return foreign;
  // Report a removal before a wrong recipient: all peers that a removed member knows may have been replaced since.
  if (isRemoved(hello.from)) return removalMessage(hello.from);
  if (hello.to !== identity.memberId) {
    return `member id mismatch: meant for ${hello.to.toString(16)}, this is ${identity.memberId.toString(16)}`;
  }
  if (hello.from === identity.memberId) return 'the sender claims the ID of this member';
  // An unknown member ID is accepted: the sender may have been added a moment ago, and may even be the leader.
  return floorRefusal(memberName(hello.from), hello.level);
}

/** Decodes a handshake. Returns undefined for any other kind of frame. Throws MalformedMessage. */
export function helloIn(bytes: Buffer): wire.Hello | undefined {
  const { frame } = decodeMessage(wire.PeerFrame, bytes);
  return frame?.$case === 'hello' ? frame.value : undefined;
}

/** Picks a message's connection. Entries and proposals use `bulk`, so heartbeats and votes never wait for them. */
export function channelOf(message: PeerMessage): PeerChannel {
  if (message.kind === 'forward') return 'bulk';
  return message.kind === 'raft' && message.message.type === 'appendRequest' ? 'bulk' : 'control';
}

const MESSAGE_OVERHEAD_BYTES = 64;
/** The estimated encoded size of one lease renewal or TTL query forwarded to the leader, or of its result. */
const LEASE_BYTES = 24;

/** Estimates the encoded size of a message, for queue limits only. */
export function estimateMessageBytes(message: PeerMessage): number {
  let bytes = MESSAGE_OVERHEAD_BYTES;
  if (message.kind === 'forward') {
    for (const { data } of message.proposals) bytes += data.length;
  } else if (message.kind === 'leaseQuestions') bytes += message.asks.length * LEASE_BYTES;
  else if (message.kind === 'leaseAnswers') bytes += (message.answers.length + message.refused.length) * LEASE_BYTES;
  else if (message.kind === 'raft' && message.message.type === 'appendRequest') {
    for (const { data } of message.message.entries) bytes += data.length + MESSAGE_OVERHEAD_BYTES;
  }
  return bytes;
}

/** Encodes messages as gRPC payloads, each a list of buffers. Consecutive Raft messages, except appends, share one. */
export function encodeFrames(messages: readonly PeerMessage[]): readonly (readonly Buffer[])[] {
  const frames: (readonly Buffer[])[] = [];
  let batch: wire.RaftMessages['messages'] = [];
  const flush = (): void => {
    if (batch.length === 0) return;
    // These frames are small, so a copy into Node's buffer pool is cheaper than the view that `encodeMessage` returns.
    frames.push([
      Buffer.from(encodeBytes(wire.PeerFrame, { frame: { $case: 'messages', value: { messages: batch } } })),
    ]);
    batch = [];
  };
  for (const message of messages) {
    if (message.kind !== 'raft') {
      flush();
      frames.push([encodeMessage(wire.PeerFrame, { frame: toWire(message) })]);
    } else if (message.message.type === 'appendRequest') {
      flush();
      frames.push(encodeAppendFrame(message.message));
    } else batch.push(messageToWire(message.message));
  }
  flush();
  return frames;
}

const REASONS: Readonly<Record<ForwardRefusal, wire.ForwardRefusal>> = {
  retry: wire.ForwardRefusal.RETRY,
  tooManyRequests: wire.ForwardRefusal.TOO_MANY_REQUESTS,
  refused: wire.ForwardRefusal.REFUSED,
};

type WireFrame = NonNullable<wire.PeerFrame['frame']>;

function toWire(message: Exclude<PeerMessage, { readonly kind: 'raft' }>): WireFrame {
  switch (message.kind) {
    case 'leaseQuestions':
    case 'leaseAnswers':
      return leaseToWire(message);
    case 'forward':
    case 'forwardResult':
      return forwardToWire(message);
    case 'stateCheck':
      return { $case: 'stateCheck', value: stateCheckToWire(message) };
    case 'clockRequest':
      return { $case: 'clockRequest', value: { boot: BigInt(message.boot), sentAt: message.sentAt } };
    case 'clockResponse': {
      const { boot, sentAt, wallMs, timeMs } = message;
      const value = { boot: BigInt(boot), sentAt, wallMs: BigInt(wallMs), timeMs: BigInt(timeMs) };
      return { $case: 'clockResponse', value };
    }
    case 'clientReport':
      return { $case: 'clientReport', value: { connectedMs: BigInt(message.connectedMs) } };
    case 'heapReport':
      return {
        $case: 'heapReport',
        value: { limitBytes: BigInt(message.limitBytes), otherBytes: BigInt(message.otherBytes) },
      };
  }
}

function leaseToWire(message: LeaseQuestions | LeaseAnswers): WireFrame {
  const boot = BigInt(message.boot);
  if (message.kind === 'leaseQuestions') {
    // Each client address is sent once per frame and referenced by index, because a client renews many leases at once.
    const callers = new Map<string, number>();
    const placeOf = (caller: string | undefined): number => {
      if (caller === undefined) return 0;
      return callers.getOrInsert(caller, callers.size + 1);
    };
    const questions = message.asks.map(({ number, id, renew, caller, binding }) => {
      return { number: BigInt(number), id, renew, caller: placeOf(caller), binding };
    });
    return { $case: 'leaseQuestions', value: { boot, questions, callers: [...callers.keys()] } };
  }
  const answers = message.answers.map(({ number, ttlMs, leftMs, epoch }) => ({
    number: BigInt(number),
    ttlMs: BigInt(ttlMs),
    leftMs: BigInt(Math.floor(leftMs)),
    epoch,
  }));
  return { $case: 'leaseAnswers', value: { boot, answers, refused: message.refused.map(BigInt) } };
}

function forwardToWire(message: Forward | ForwardResult): WireFrame {
  const stamp = { term: BigInt(message.term), boot: BigInt(message.boot) };
  if (message.kind === 'forward') {
    const proposals = message.proposals.map(({ attempt, data }) => ({
      attempt: BigInt(attempt),
      data: Buffer.from(data.buffer, data.byteOffset, data.byteLength),
    }));
    const forward = { ...stamp, proposals };
    const { level } = message;
    return level === 0 ? { $case: 'forward', value: forward } : { $case: 'leveledForward', value: { level, forward } };
  }
  const accepted = message.accepted.map(({ attempt, index }) => ({ attempt: BigInt(attempt), index: BigInt(index) }));
  const refused = message.refused.map(({ attempt, reason, refusal = { code: '', detail: '' } }) => ({
    attempt: BigInt(attempt),
    reason: REASONS[reason],
    ...refusal,
  }));
  return { $case: 'forwardResult', value: { ...stamp, accepted, refused } };
}

function forwardFromWire({ term, boot, proposals }: wire.Forward, level: number): Forward {
  return {
    kind: 'forward',
    term: safeInteger(term),
    boot: safeInteger(boot),
    level,
    proposals: proposals.map(({ attempt, data }) => ({ attempt: safeInteger(attempt), data })),
  };
}

function refusedFromWire({ attempt: number, reason, code, detail }: wire.ForwardRefused): RefusedForward {
  const attempt = safeInteger(number);
  switch (reason) {
    case wire.ForwardRefusal.RETRY:
      return { attempt, reason: 'retry' };
    case wire.ForwardRefusal.REFUSED: {
      // A newer leader may send an error code that this release does not know.
      const refusal = isErrorCode(code)
        ? { code, detail }
        : { code: 'UNIMPLEMENTED' as const, detail: `${code}: ${detail}` };
      return { attempt, reason: 'refused', refusal };
    }
    default:
      return { attempt, reason: 'tooManyRequests' };
  }
}

/** Decodes the messages in a peer's gRPC payload. Returns none for a handshake or an unknown kind of payload. */
export function messagesFrom(bytes: Buffer): readonly PeerMessage[] {
  const append = readAppendFrame(bytes);
  if (append !== undefined) return [{ kind: 'raft', message: append }];
  const { frame } = decodeMessage(wire.PeerFrame, bytes);
  switch (frame?.$case) {
    case undefined:
    case 'hello':
      return [];
    case 'messages':
      return frame.value.messages
        .map(messageFromWire)
        .filter((message) => message !== undefined)
        .map((message) => ({ kind: 'raft', message }));
    case 'forward':
      return [forwardFromWire(frame.value, 0)];
    case 'leveledForward': {
      const { level, forward } = frame.value;
      return forward === undefined ? [] : [forwardFromWire(forward, level)];
    }
    case 'forwardResult': {
      const { term, boot } = frame.value;
      const accepted = frame.value.accepted.map(({ attempt, index }) => ({
        attempt: safeInteger(attempt),
        index: safeInteger(index),
      }));
      const refused = frame.value.refused.map(refusedFromWire);
      return [{ kind: 'forwardResult', term: safeInteger(term), boot: safeInteger(boot), accepted, refused }];
    }
    case 'leaseQuestions': {
      const { boot, questions, callers } = frame.value;
      const asks = questions.map(({ number, id, renew, caller, binding }) => {
        return { number: safeInteger(number), id, renew, caller: callers[caller - 1], binding };
      });
      return [{ kind: 'leaseQuestions', boot: safeInteger(boot), asks }];
    }
    case 'leaseAnswers': {
      const { boot, refused } = frame.value;
      const answers = frame.value.answers.map(({ number, ttlMs, leftMs, epoch }) => ({
        number: safeInteger(number),
        ttlMs: safeInteger(ttlMs),
        leftMs: safeInteger(leftMs),
        epoch,
      }));
      return [{ kind: 'leaseAnswers', boot: safeInteger(boot), answers, refused: refused.map(safeInteger) }];
    }
    case 'stateCheck': {
      const check = stateCheckFromWire(frame.value);
      return check === undefined ? [] : [check];
    }
    case 'clockRequest':
      return [{ kind: 'clockRequest', boot: safeInteger(frame.value.boot), sentAt: frame.value.sentAt }];
    case 'clockResponse': {
      const { boot, sentAt, wallMs, timeMs } = frame.value;
      const times = { wallMs: safeInteger(wallMs), timeMs: safeInteger(timeMs) };
      return [{ kind: 'clockResponse', boot: safeInteger(boot), sentAt, ...times }];
    }
    case 'clientReport':
      return [{ kind: 'clientReport', connectedMs: safeInteger(frame.value.connectedMs) }];
    case 'heapReport': {
      const { limitBytes, otherBytes } = frame.value;
      return [{ kind: 'heapReport', limitBytes: safeInteger(limitBytes), otherBytes: safeInteger(otherBytes) }];
    }
    default:
      return assertNever(frame);
  }
}
