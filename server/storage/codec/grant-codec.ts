/**
 * Encodes and decodes the stored records of locks, semaphores and elections, and the acquire request (GrantWish) that
 * both these records and Raft log entries contain.
 */
import { BinaryWriter } from '@bufbuild/protobuf/wire';
import type * as log from '../../../proto/gen/quorate/internal/command.ts';
import * as wire from '../../../proto/gen/quorate/internal/storage.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { safeInteger } from '../../lib/integers.ts';
import { ReusedWriter } from '../../lib/reused-writer.ts';
import type { AcquireRequest, ExpiringEntry, GrantEntry, GrantMode } from '../../state/model/grant-entry.ts';
import type { GrantClock } from '../../state/model/result.ts';
import { enumValueAt } from './query-codec.ts';

const writer = new ReusedWriter(() => new BinaryWriter());

export function encodeGrantClock({ lastPlace, lastToken, changes }: GrantClock): Uint8Array {
  const message = { lastPlace: BigInt(lastPlace), lastToken: BigInt(lastToken), changes: BigInt(changes) };
  return writer.encodeBytes((to) => wire.StoredGrantClock.encode(message, to));
}

export function decodeGrantClock(payload: Buffer): GrantClock {
  const { lastPlace, lastToken, changes } = wire.StoredGrantClock.decode(payload);
  return { lastPlace: safeInteger(lastPlace), lastToken: safeInteger(lastToken), changes: safeInteger(changes) };
}

function isExpiring(entry: GrantEntry): entry is ExpiringEntry {
  return entry.durationMs !== undefined;
}

export function encodeGrant(entry: GrantEntry): Uint8Array {
  const { place, isFirst, cameMs, grantedMs, token, slots, barsUntilMs } = entry;
  const message: wire.StoredGrant = {
    wish: acquireRequestToWire(entry),
    place: BigInt(place),
    isFirst,
    cameMs: BigInt(cameMs),
    grantedMs: BigInt(grantedMs),
    token: BigInt(token),
    slots: [...slots],
    barsUntilMs: BigInt(barsUntilMs),
  };
  if (isExpiring(entry)) {
    message.expiresAtMs = BigInt(entry.expiresAtMs);
    message.isExtended = entry.isExtended;
    if (typeof entry.account === 'number') message.user = BigInt(entry.account);
    else message.client = entry.account;
  }
  return writer.encodeBytes((to) => wire.StoredGrant.encode(message, to));
}

export function decodeGrant(payload: Buffer): GrantEntry {
  const stored = wire.StoredGrant.decode(payload);
  const { wish, place, isFirst, cameMs, grantedMs, token, slots, barsUntilMs } = stored;
  const entry = {
    ...acquireRequestFromWire(wish),
    place: safeInteger(place),
    isFirst,
    cameMs: safeInteger(cameMs),
    grantedMs: safeInteger(grantedMs),
    token: safeInteger(token),
    slots,
    barsUntilMs: safeInteger(barsUntilMs),
  };
  if (!isExpiring(entry)) return entry;
  const { expiresAtMs = 0n, user, client = '', isExtended } = stored;
  const account = user === undefined ? client : safeInteger(user);
  const expiring: ExpiringEntry = {
    ...entry,
    expiresAtMs: safeInteger(expiresAtMs),
    account,
    ...(isExtended !== undefined && { isExtended }),
  };
  return expiring;
}

/** Indexed by protobuf enum number. */
const GRANT_MODES: readonly GrantMode[] = ['exclusive', 'shared'];

export function acquireRequestToWire(request: AcquireRequest): log.GrantWish {
  const { attempt, owner, lease, weight, capacity, priority, lockDelayMs, tokens } = request;
  return {
    attempt,
    names: request.names.map(bytesFrom),
    owner,
    lease,
    mode: GRANT_MODES.indexOf(request.mode) as log.GrantMode,
    weight,
    capacity,
    priority,
    lockDelayMs,
    tokens,
    metadata: bytesFrom(request.metadata),
    value: bytesFrom(request.value),
    durationMs: request.durationMs,
  };
}

export function acquireRequestFromWire(request: log.GrantWish | undefined): AcquireRequest {
  if (request === undefined) throw new RangeError('the grant has no acquire request');
  const { attempt, owner, lease, weight, capacity, priority, lockDelayMs, durationMs } = request;
  const decoded = {
    attempt,
    names: request.names.map(byteStringFrom),
    owner,
    lease,
    mode: enumValueAt(GRANT_MODES, request.mode),
    weight,
    capacity,
    priority,
    lockDelayMs,
    tokens: Math.max(1, request.tokens),
    metadata: byteStringFrom(request.metadata),
    value: byteStringFrom(request.value),
  };
  return durationMs === undefined ? decoded : { ...decoded, durationMs };
}
