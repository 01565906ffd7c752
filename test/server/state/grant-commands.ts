/** Builders for grant commands in tests. Fields that a test does not set have their defaults. */
import type { GrantAcquireCommand, GrantReleaseCommand } from '../../../server/state/model/command.ts';

export function acquire(attempt: string, lease: bigint, rest: Partial<GrantAcquireCommand> = {}): GrantAcquireCommand {
  return {
    kind: 'grantAcquire',
    attempt,
    names: ['n'],
    owner: '',
    lease,
    mode: 'exclusive',
    weight: 1,
    capacity: 0,
    priority: 0,
    lockDelayMs: 0,
    tokens: 1,
    metadata: '',
    value: '',
    mayWait: true,
    ...rest,
  };
}

export function release(attempt: string, to = ''): GrantReleaseCommand {
  return { kind: 'grantRelease', attempt, to };
}

/** Returns `count` sorted lock names. */
export function lockNames(count: number, prefix = 'n'): readonly string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${at}`).sort();
}
