/** Stateless validation of lock acquire requests. A member runs it before proposing, and apply runs it again. */
import { DURATION_MS_MAX } from '../../../common/lock-duration.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type { GrantExtendCommand, GrantReleaseOwnedCommand } from '../model/command.ts';
import type { AcquireRequest, NewRequest } from '../model/grant-entry.ts';
import {
  ATTEMPT_LENGTH_MAX,
  GRANT_CAPACITY_MAX,
  GRANT_METADATA_BYTES_MAX,
  GRANT_NAME_BYTES_MAX,
  GRANT_PRIORITY_MAX,
  LOCK_DELAY_MS_MAX,
  NAMES_PER_ENTRY_MAX,
  OWNER_LENGTH_MAX,
  TOKENS_PER_GRANT_MAX,
} from './grant-limits.ts';

export function checkAcquire(request: NewRequest): Refusal | undefined {
  return (
    checkNames(request) ?? checkTexts(request) ?? checkNumbers(request) ?? checkSteal(request) ?? checkExpiring(request)
  );
}

/** Validates an extension or a release by owner. */
export function checkOwned(command: GrantExtendCommand | GrantReleaseOwnedCommand): Refusal | undefined {
  if (command.name === '') return invalid('an empty name');
  const refusal = checkGrantName(command.name) ?? checkOwner(command.owner);
  return refusal ?? (command.kind === 'grantExtend' ? checkDuration(command.durationMs) : undefined);
}

function checkExpiring({ durationMs, owner, mode, tokens, steals, lease, mayWait }: NewRequest): Refusal | undefined {
  if (durationMs === undefined) return undefined;
  if (mode !== 'exclusive' || steals === true) return invalid('an expiring lock must be exclusive, and cannot steal');
  if (tokens > 1) return invalid(`an expiring lock with ${tokens} tokens, at most 1`);
  if (mayWait && lease === 0n) return invalid('a request for an expiring lock needs a lease to wait');
  return checkOwner(owner) ?? checkDuration(durationMs);
}

function checkOwner(owner: string): Refusal | undefined {
  return owner === '' ? invalid('an expiring lock needs an owner') : tooLong('an owner', owner, OWNER_LENGTH_MAX);
}

function checkDuration(durationMs: number): Refusal | undefined {
  return outOf('a duration in ms', durationMs, 1, DURATION_MS_MAX);
}

function checkSteal({ steals, names, mode, mayWait, priority }: NewRequest): Refusal | undefined {
  if (steals !== true) return undefined;
  if (names.length > 1) return invalid(`a steal of ${names.length} names, at most 1`);
  if (mode !== 'exclusive') return invalid('a steal must be exclusive');
  if (!mayWait) return invalid('a steal cannot be a try-lock, because it waits for a lock-delay');
  return priority === 0 ? undefined : invalid(`a steal goes first, so it cannot have a priority of ${priority}`);
}

function checkNames({ names, mode }: AcquireRequest): Refusal | undefined {
  if (names.length === 0) return invalid('no name');
  if (names.length > NAMES_PER_ENTRY_MAX) return invalid(`${names.length} names, at most ${NAMES_PER_ENTRY_MAX}`);
  for (const [place, name] of names.entries()) {
    if (name === '') return invalid('an empty name');
    const refusal = checkGrantName(name);
    if (refusal !== undefined) return refusal;
    const before = names[place - 1];
    if (before !== undefined && before >= name) return invalid('names that do not rise');
  }
  return names.length === 1 || mode === 'exclusive' ? undefined : invalid('several names that are not exclusive');
}

function checkTexts({ attempt, owner, metadata, value }: AcquireRequest): Refusal | undefined {
  if (attempt === '') return invalid('no attempt id');
  return (
    checkAttemptId(attempt) ??
    tooLong('an owner', owner, OWNER_LENGTH_MAX) ??
    tooLong('metadata', metadata, GRANT_METADATA_BYTES_MAX) ??
    tooLong('a value', value, GRANT_METADATA_BYTES_MAX)
  );
}

/** Rejects an acquire request ID that exceeds the length limit, because no holder or waiter can have it. */
export function checkAttemptId(attempt: string): Refusal | undefined {
  return tooLong('an attempt id', attempt, ATTEMPT_LENGTH_MAX);
}

export function checkGrantName(name: ByteString): Refusal | undefined {
  return tooLong('a name', name, GRANT_NAME_BYTES_MAX);
}

function tooLong(what: string, text: string, max: number): Refusal | undefined {
  return text.length <= max ? undefined : invalid(`${what} of ${text.length} bytes, at most ${max}`);
}

function checkNumbers({ mode, weight, capacity, priority, lockDelayMs, tokens }: AcquireRequest): Refusal | undefined {
  if (mode !== 'exclusive' && mode !== 'shared') return invalid(`mode ${String(mode)}`);
  const isExclusive = mode === 'exclusive';
  return (
    outOf('a capacity', capacity, 0, isExclusive ? 0 : GRANT_CAPACITY_MAX) ??
    outOf('a weight', weight, 1, isExclusive || capacity === 0 ? 1 : capacity) ??
    outOf('a priority', priority, -GRANT_PRIORITY_MAX, GRANT_PRIORITY_MAX) ??
    outOf('a lock-delay in ms', lockDelayMs, 0, LOCK_DELAY_MS_MAX) ??
    outOf('a number of tokens', tokens, 1, isExclusive ? TOKENS_PER_GRANT_MAX : 1)
  );
}

function outOf(what: string, value: number, min: number, max: number): Refusal | undefined {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return undefined;
  return invalid(`${what} of ${value}, from ${min} to ${max}`);
}

function invalid(detail: string): Refusal {
  return refuse('INVALID_GRANT', detail);
}
