/** Properties of each command kind. Adding a kind without listing it here is a compile error. */
import type { Command } from './command.js';

interface CommandFacts {
  /** The feature level (like etcd's cluster version) that the cluster must reach before the command is used. */
  readonly level: number;
  /** Whether the command may be sent through a session, which applies it exactly once despite retries. */
  readonly isSessionWrite: boolean;
  /** Only members propose the command. No client can send it, so it needs no authorization. */
  readonly isInternal?: true;
}

const COMMAND_KINDS = {
  put: { level: 0, isSessionWrite: true },
  deleteRange: { level: 0, isSessionWrite: true },
  txn: { level: 0, isSessionWrite: true },
  compact: { level: 0, isSessionWrite: true },
  publishMember: { level: 0, isSessionWrite: false, isInternal: true },
  leaseGrant: { level: 0, isSessionWrite: true },
  leaseRevoke: { level: 0, isSessionWrite: true },
  leaseExpire: { level: 0, isSessionWrite: false, isInternal: true },
  leaseCheckpoint: { level: 0, isSessionWrite: false, isInternal: true },
  sessionOpen: { level: 0, isSessionWrite: false },
  clusterTime: { level: 0, isSessionWrite: false, isInternal: true },
  void: { level: 0, isSessionWrite: true },
  grantAcquire: { level: 0, isSessionWrite: true },
  grantRelease: { level: 0, isSessionWrite: true },
  grantForce: { level: 0, isSessionWrite: false },
  grantProclaim: { level: 0, isSessionWrite: true },
  raiseLevel: { level: 1, isSessionWrite: false, isInternal: true },
  changeMember: { level: 2, isSessionWrite: false },
  changeAuth: { level: 3, isSessionWrite: false },
  changeAlarm: { level: 4, isSessionWrite: false },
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

/**
 * The feature level (like etcd's cluster version) from which peer URLs may use https. Members of older releases reject
 * such URLs as invalid.
 */
const SECURE_PEERS_LEVEL = 3;

export function levelOf(command: Command): number {
  const isSecure = command.kind === 'changeMember' && command.peerUrls.some((url) => url.startsWith('https:'));
  return isSecure ? SECURE_PEERS_LEVEL : COMMAND_KINDS[command.kind].level;
}

export function isInternal({ kind }: { readonly kind: string }): boolean {
  const kinds: Readonly<Record<string, CommandFacts>> = COMMAND_KINDS;
  return kinds[kind]?.isInternal === true;
}
