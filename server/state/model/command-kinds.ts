/** Properties of each command kind. Adding a kind without listing it here is a compile error. */
import type { Command } from './command.ts';

interface CommandFacts {
  /** The feature level (like etcd's cluster version) that the cluster must reach before the command is used. */
  readonly level: number;
  /** Whether the command may be sent through a session, which applies it exactly once despite retries. */
  readonly isSessionWrite: boolean;
  /**
   * Which callers may send the command when authentication is enabled. Only members propose a `member` command. For
   * `keys`, state/auth/authorize.ts checks the permissions of the keys, leases or locks that the command names.
   */
  readonly access: 'member' | 'root' | 'anyUser' | 'keys';
  /** A CORRUPT alarm blocks the command, as in etcd. Leases still expire, so that the lock of a dead holder is freed. */
  readonly changesData?: true;
}

export const EXPIRING_LOCK_LEVEL = 9;
/** From this level on, the state records extensions, and a release can spare an extended lock. */
export const WITHDRAWAL_LEVEL = 10;

const COMMAND_KINDS = {
  put: { level: 0, isSessionWrite: true, access: 'keys', changesData: true },
  deleteRange: { level: 0, isSessionWrite: true, access: 'keys', changesData: true },
  txn: { level: 0, isSessionWrite: true, access: 'keys', changesData: true },
  compact: { level: 0, isSessionWrite: true, access: 'root', changesData: true },
  publishMember: { level: 0, isSessionWrite: false, access: 'member' },
  leaseGrant: { level: 0, isSessionWrite: true, access: 'anyUser', changesData: true },
  leaseRevoke: { level: 0, isSessionWrite: true, access: 'keys', changesData: true },
  leaseExpire: { level: 0, isSessionWrite: false, access: 'member' },
  leaseCheckpoint: { level: 0, isSessionWrite: false, access: 'member' },
  sessionOpen: { level: 0, isSessionWrite: false, access: 'anyUser' },
  clusterTime: { level: 0, isSessionWrite: false, access: 'member' },
  void: { level: 0, isSessionWrite: true, access: 'anyUser' },
  grantAcquire: { level: 0, isSessionWrite: true, access: 'keys' },
  grantRelease: { level: 0, isSessionWrite: true, access: 'keys' },
  grantForce: { level: 0, isSessionWrite: false, access: 'root' },
  grantProclaim: { level: 0, isSessionWrite: true, access: 'keys' },
  grantExtend: { level: EXPIRING_LOCK_LEVEL, isSessionWrite: true, access: 'keys' },
  grantReleaseOwned: { level: EXPIRING_LOCK_LEVEL, isSessionWrite: true, access: 'keys' },
  raiseLevel: { level: 1, isSessionWrite: false, access: 'member' },
  changeMember: { level: 2, isSessionWrite: false, access: 'root' },
  changeAuth: { level: 3, isSessionWrite: false, access: 'root' },
  changeAlarm: { level: 4, isSessionWrite: false, access: 'root' },
} as const satisfies Readonly<Record<Command['kind'], CommandFacts>>;

type Kinds = typeof COMMAND_KINDS;
type SessionWriteKind = {
  [Kind in keyof Kinds]: Kinds[Kind]['isSessionWrite'] extends true ? Kind : never;
}[keyof Kinds];

/** The commands that may be sent through a session. */
export type SessionWrite = Extract<Command, { readonly kind: SessionWriteKind }>;

export function isSessionWrite(command: Command): command is SessionWrite {
  return isSessionWriteKind(command.kind);
}

export function isSessionWriteKind(kind: Command['kind']): kind is SessionWriteKind {
  return COMMAND_KINDS[kind].isSessionWrite;
}

/** Returns the properties of a command, or undefined for any other action, such as a read. */
export function commandFacts({ kind }: { readonly kind: string }): CommandFacts | undefined {
  const kinds: Readonly<Record<string, CommandFacts>> = COMMAND_KINDS;
  return kinds[kind];
}
