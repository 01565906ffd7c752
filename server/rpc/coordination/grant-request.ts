/** Validates the requests of the Coordination service and converts them to commands. Throws QuorateError. */
import {
  type GrantAcquireRequest,
  type GrantAwaitRequest,
  type GrantExtendRequest,
  type GrantForceRequest,
  GrantMode as WireMode,
  type GrantOrder as WireOrder,
  type GrantProclaimRequest,
  type GrantReleaseOwnedRequest,
  type GrantReleaseRequest,
} from '../../../proto/gen/quorate/v1/coordination.ts';
import { GRANT_READ_KEYS_MAX } from '../../../common/grant-values.ts';
import { type ByteString, byteStringFrom, compareByteStrings } from '../../lib/bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { AwaitRequest } from '../../member/grant-member.ts';
import type { GrantOrder, RankedName } from '../../member/grant-ranking.ts';
import type {
  GrantAcquireCommand,
  GrantExtendCommand,
  GrantForceCommand,
  GrantProclaimCommand,
  GrantReleaseCommand,
  GrantReleaseOwnedCommand,
} from '../../state/model/command.ts';
import { checkAttemptId, checkGrantName, checkAcquire, checkOwned } from '../../state/grant/check-acquire.ts';
import { throwIfRefused } from '../call/errors.ts';
import type { GrantMode } from '../../state/model/grant-entry.ts';

const modes: readonly (GrantMode | undefined)[] = ['exclusive', 'shared'];

export function acquireFrom(request: GrantAcquireRequest): GrantAcquireCommand {
  const { attempt, owner, lease, capacity, priority, lockDelayMs, durationMs } = request;
  const steals = request.mode === WireMode.STEAL;
  const expires = request.mode === WireMode.EXPIRING;
  const mode = steals || expires ? 'exclusive' : modes[request.mode];
  if (mode === undefined) throw new QuorateError('INVALID_GRANT', `mode ${request.mode}`);
  if (durationMs !== undefined && !expires)
    throw new QuorateError('INVALID_GRANT', `a duration of ${durationMs} ms needs GRANT_MODE_EXPIRING`);
  const command: GrantAcquireCommand = {
    kind: 'grantAcquire',
    attempt,
    names: request.names.map(byteStringFrom).toSorted(compareByteStrings),
    owner,
    lease,
    mode,
    weight: request.weight === 0 ? 1 : request.weight,
    capacity,
    priority,
    lockDelayMs,
    tokens: Math.max(1, request.tokens),
    metadata: byteStringFrom(request.metadata),
    value: byteStringFrom(request.value),
    mayWait: !request.noWait,
    ...(steals && { steals }),
    ...(expires && { durationMs: durationMs ?? 0 }),
  };
  throwIfRefused(checkAcquire(command));
  return command;
}

export function releaseFrom({ attempt, to, lost, canceled, unlessExtended }: GrantReleaseRequest): GrantReleaseCommand {
  return {
    kind: 'grantRelease',
    attempt: attemptFrom(attempt),
    to: attemptFrom(to),
    ...(lost && { isLost: true }),
    ...(canceled && { isCanceled: true }),
    ...(unlessExtended && { unlessExtended }),
  };
}

export function extendFrom({ name, owner, durationMs, token }: GrantExtendRequest): GrantExtendCommand {
  const command = { kind: 'grantExtend', name: byteStringFrom(name), owner, durationMs } as const;
  throwIfRefused(checkOwned(command));
  return token === undefined ? command : { ...command, token: tokenFrom(token) };
}

export function releaseOwnedFrom({ name, owner }: GrantReleaseOwnedRequest): GrantReleaseOwnedCommand {
  const command = { kind: 'grantReleaseOwned', name: byteStringFrom(name), owner } as const;
  throwIfRefused(checkOwned(command));
  return command;
}

export function proclaimFrom({ attempt, token, value }: GrantProclaimRequest): GrantProclaimCommand {
  return {
    kind: 'grantProclaim',
    attempt: attemptFrom(attempt),
    token: tokenFrom(token),
    value: byteStringFrom(value),
  };
}

export function forceFrom({ name, token }: GrantForceRequest): GrantForceCommand {
  return { kind: 'grantForce', name: nameFrom(name), token: tokenFrom(token) };
}

export function placeFrom({ attempt, name, change, untilLost, untilWanted, token }: GrantAwaitRequest): AwaitRequest {
  const until = untilLost ? 'lost' : untilWanted ? 'wanted' : 'granted';
  return {
    attempt: attemptFrom(attempt),
    name: nameFrom(name),
    change: changeFrom(change),
    until,
    ...(token !== undefined && { token: tokenFrom(token) }),
  };
}

export function readKeysFrom({ read }: GrantAcquireRequest | GrantAwaitRequest): readonly ByteString[] {
  if (read.length > GRANT_READ_KEYS_MAX)
    throw new QuorateError('INVALID_GRANT', `${read.length} keys to read, at most ${GRANT_READ_KEYS_MAX}`);
  return read.map(byteStringFrom);
}

function attemptFrom(attempt: string): string {
  throwIfRefused(checkAttemptId(attempt));
  return attempt;
}

export function nameFrom(bytes: Uint8Array): ByteString {
  const name = byteStringFrom(bytes);
  throwIfRefused(checkGrantName(name));
  return name;
}

const orders: readonly (GrantOrder | undefined)[] = [undefined, 'oldest', 'mostAwaited'];

/** Converts the sort order of a Describe request. Returns undefined for the default order, by name. */
export function orderFrom(wire: WireOrder): GrantOrder | undefined {
  if (!(wire in orders)) throw new QuorateError('INVALID_GRANT', `order ${wire}`);
  return orders[wire];
}

const PAGE = /^(-?\d{1,16}) (.*)$/s;

/** Decodes a pagination cursor made by `pageToWire`. Returns undefined for an empty cursor. */
export function pageFrom(bytes: Buffer): RankedName | undefined {
  if (bytes.length === 0) return undefined;
  const [, rank, name = ''] = PAGE.exec(byteStringFrom(bytes)) ?? [];
  if (rank === undefined) throw new QuorateError('INVALID_GRANT', '`after` is not a cursor from an earlier response');
  return { rank: Number(rank), name };
}

export function changeFrom(change: bigint): number {
  if (change > BigInt(Number.MAX_SAFE_INTEGER)) throw new QuorateError('INVALID_GRANT', `change ${change}`);
  return Number(change);
}

/** Converts a fencing token. Every real token is a positive safe integer. */
function tokenFrom(token: bigint): number {
  if (token < 1n || token > BigInt(Number.MAX_SAFE_INTEGER)) throw new QuorateError('INVALID_GRANT', `token ${token}`);
  return Number(token);
}
