/** Encodes and decodes the payloads of session records, including the replies that are stored for retried writes. */
import { BinaryWriter } from '@bufbuild/protobuf/wire';
import * as wire from '../../../proto/gen/quorate/internal/storage.ts';
import { byteStringFrom, bytesFrom } from '../../lib/bytes.ts';
import { safeInteger } from '../../lib/integers.ts';
import type { ErrorCode } from '../../lib/quorate-error.ts';
import { ReusedWriter } from '../../lib/reused-writer.ts';
import type {
  SessionClock,
  SessionInfo,
  SessionOutcome,
  SessionReply,
  SessionResult,
  TxnOpResult,
} from '../../state/model/result.ts';
import { queryFromWire, queryToWire } from './query-codec.ts';
import { keyValueFrom, keyValueToWire } from './revision-codec.ts';
import { outageGraceOf } from '../../lib/outage-grace.ts';

const writer = new ReusedWriter(() => new BinaryWriter());

export function encodeSessionClock({ timeMs, lastId }: SessionClock): Uint8Array {
  return wire.StoredSessionClock.encode({ timeMs: BigInt(timeMs), lastId: BigInt(lastId) }).finish();
}

export function decodeSessionClock(payload: Buffer): SessionClock {
  const { timeMs, lastId } = wire.StoredSessionClock.decode(payload);
  return { timeMs: safeInteger(timeMs), lastId: safeInteger(lastId) };
}

export function encodeSession({ id, clientName, ttlMs, settled, applied, contactMs, user }: SessionInfo): Uint8Array {
  const numbers = { id: BigInt(id), ttlMs: BigInt(ttlMs), settled: BigInt(settled), applied: BigInt(applied) };
  const message: wire.StoredSession = { ...numbers, clientName, contactMs: BigInt(contactMs), user: BigInt(user) };
  return writer.encodeBytes((to) => wire.StoredSession.encode(message, to));
}

export function decodeSession(payload: Buffer): SessionInfo {
  const { id, clientName, ttlMs, settled, applied, contactMs, user } = wire.StoredSession.decode(payload);
  return {
    id: safeInteger(id),
    clientName,
    ttlMs: safeInteger(ttlMs),
    settled: safeInteger(settled),
    applied: safeInteger(applied),
    contactMs: safeInteger(contactMs),
    user: safeInteger(user),
  };
}

/** Returns whether the reply is for a successful put that returns no previous value. */
export function isPlain({ outcome }: SessionReply): boolean {
  return outcome.ok && outcome.result.kind === 'put' && outcome.result.prevKv === undefined;
}

export function encodeReply(reply: SessionReply): Uint8Array {
  const message: wire.StoredReply = {
    session: BigInt(reply.session),
    sequence: BigInt(reply.sequence),
    settled: BigInt(reply.settled),
    contactMs: BigInt(reply.contactMs),
    revision: BigInt(reply.revision),
    outcome: outcomeToWire(reply.outcome),
    before: BigInt(reply.before ?? 0),
  };
  return writer.encodeBytes((to) => wire.StoredReply.encode(message, to));
}

export function decodeReply(payload: Buffer): SessionReply {
  const { session, sequence, settled, contactMs, revision, outcome, before } = wire.StoredReply.decode(payload);
  return {
    session: safeInteger(session),
    sequence: safeInteger(sequence),
    settled: safeInteger(settled),
    contactMs: safeInteger(contactMs),
    revision: safeInteger(revision),
    outcome: outcomeFromWire(outcome),
    ...(before > 0n && { before: safeInteger(before) }),
  };
}

type WireOutcome = NonNullable<wire.StoredReply['outcome']>;

function outcomeToWire(outcome: SessionOutcome): WireOutcome {
  return outcome.ok
    ? resultToWire(outcome.result)
    : { $case: 'refusal', value: { code: outcome.code, detail: outcome.detail } };
}

function outcomeFromWire(outcome: wire.StoredReply['outcome']): SessionOutcome {
  if (outcome === undefined) throw new RangeError('the reply has no outcome');
  if (outcome.$case !== 'refusal') return { ok: true, result: resultFromWire(outcome) };
  // The cast is safe because error codes are never removed in a later release.
  return { ok: false, code: outcome.value.code as ErrorCode, detail: outcome.value.detail };
}

function resultToWire(result: SessionResult): WireOutcome {
  switch (result.kind) {
    case 'put':
    case 'deleteRange':
      return { $case: 'operation', value: opToWire({ ...result, revision: 0 }) };
    case 'txn':
      return { $case: 'operation', value: opToWire(result) };
    case 'compact':
      return { $case: 'compact', value: {} };
    case 'leaseGrant':
      return { $case: 'leaseGrant', value: { id: result.id, ttlMs: BigInt(result.ttlMs), ...outageGraceOf(result) } };
    case 'leaseRevoke':
      return { $case: 'leaseRevoke', value: {} };
    case 'void':
      return { $case: 'void', value: {} };
    case 'grantAcquire': {
      const { place, token, slots, change } = result;
      const value = { place: BigInt(place), token: BigInt(token), slots: [...slots], change: BigInt(change) };
      return { $case: 'grantAcquire', value };
    }
    case 'grantRelease':
      return { $case: 'grantRelease', value: { released: result.released } };
    case 'grantProclaim':
      return { $case: 'grantProclaim', value: {} };
  }
}

function resultFromWire(outcome: Exclude<WireOutcome, { $case: 'refusal' }>): SessionResult {
  switch (outcome.$case) {
    case 'operation': {
      const op = opFromWire(outcome.value);
      if (op.kind === 'put') return { kind: op.kind, prevKv: op.prevKv };
      if (op.kind === 'deleteRange') return { kind: op.kind, deleted: op.deleted, prevKvs: op.prevKvs };
      if (op.kind === 'txn') return op;
      throw new RangeError(`the reply to a session write holds a ${op.kind} result`);
    }
    case 'leaseGrant':
      return {
        kind: 'leaseGrant',
        id: outcome.value.id,
        ttlMs: safeInteger(outcome.value.ttlMs),
        ...outageGraceOf(outcome.value),
      };
    case 'grantAcquire': {
      const { place, token, slots, change } = outcome.value;
      const numbers = { place: safeInteger(place), token: safeInteger(token), change: safeInteger(change) };
      return { kind: 'grantAcquire', ...numbers, slots };
    }
    case 'grantRelease':
      return { kind: 'grantRelease', released: outcome.value.released };
    case 'compact':
    case 'leaseRevoke':
    case 'grantProclaim':
    case 'void':
      return { kind: outcome.$case };
  }
}

function opToWire(op: TxnOpResult): wire.StoredOpResult {
  switch (op.kind) {
    case 'put': {
      const value = { prevKv: op.prevKv && keyValueToWire(op.prevKv) };
      return { revision: BigInt(op.revision), result: { $case: 'put', value } };
    }
    case 'deleteRange': {
      const value = { deleted: BigInt(op.deleted), prevKvs: op.prevKvs.map(keyValueToWire) };
      return { revision: BigInt(op.revision), result: { $case: 'deleteRange', value } };
    }
    case 'range': {
      const value = { query: queryToWire(op.query), atMain: BigInt(op.at.main), atSub: BigInt(op.at.sub) };
      return { revision: BigInt(op.revision), result: { $case: 'range', value } };
    }
    case 'add': {
      const value = { value: BigInt(op.value), applied: op.applied };
      return { revision: BigInt(op.revision), result: { $case: 'add', value } };
    }
    case 'append':
      return { revision: BigInt(op.revision), result: { $case: 'appendedKey', value: bytesFrom(op.key) } };
    case 'txn': {
      const value = { succeeded: op.succeeded, results: op.results.map(opToWire) };
      return { revision: 0n, result: { $case: 'txn', value } };
    }
  }
}

function opFromWire({ revision: stored, result }: wire.StoredOpResult): TxnOpResult {
  const revision = safeInteger(stored);
  switch (result?.$case) {
    case 'put': {
      const { prevKv } = result.value;
      return { kind: 'put', revision, prevKv: prevKv && keyValueFrom(prevKv) };
    }
    case 'deleteRange': {
      const { deleted, prevKvs } = result.value;
      return { kind: 'deleteRange', revision, deleted: safeInteger(deleted), prevKvs: prevKvs.map(keyValueFrom) };
    }
    case 'range': {
      const { query, atMain, atSub } = result.value;
      if (query === undefined) throw new RangeError('the range result has no query');
      const at = { main: safeInteger(atMain), sub: safeInteger(atSub) };
      return { kind: 'range', revision, query: queryFromWire(query), at };
    }
    case 'add':
      return { kind: 'add', revision, value: safeInteger(result.value.value), applied: result.value.applied };
    case 'appendedKey':
      return { kind: 'append', revision, key: byteStringFrom(result.value) };
    case 'txn':
      return { kind: 'txn', succeeded: result.value.succeeded, results: result.value.results.map(opFromWire) };
    case undefined:
      throw new RangeError('the operation has no result');
  }
}
