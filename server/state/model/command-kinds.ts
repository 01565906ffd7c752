/** Facts about every kind of command. The compiler asks for them when a kind is added. */
import type { Command } from './command.js';

interface CommandFacts {
  /** The feature level that it came with. */
  readonly level: number;
  /** Whether a session may write it, so that it is applied once however often it is sent. */
  readonly isSessionWrite: boolean;
  /** Only members propose it, on their own account: no client can ask for it, so no rights are needed. */
  readonly isOfMembers?: true;
}

const COMMAND_KINDS = {
  put: { level: 0, isSessionWrite: true },
  deleteRange: { level: 0, isSessionWrite: true },
  txn: { level: 0, isSessionWrite: true },
  compact: { level: 0, isSessionWrite: true },
  publishMember: { level: 0, isSessionWrite: false, isOfMembers: true },
  leaseGrant: { level: 0, isSessionWrite: true },
  leaseRevoke: { level: 0, isSessionWrite: true },
  leaseExpire: { level: 0, isSessionWrite: false, isOfMembers: true },
  leaseCheckpoint: { level: 0, isSessionWrite: false, isOfMembers: true },
  sessionOpen: { level: 0, isSessionWrite: false },
  clusterTime: { level: 0, isSessionWrite: false, isOfMembers: true },
  void: { level: 0, isSessionWrite: true },
  grantAcquire: { level: 0, isSessionWrite: true },
  grantRelease: { level: 0, isSessionWrite: true },
  grantForce: { level: 0, isSessionWrite: false },
  grantProclaim: { level: 0, isSessionWrite: true },
  raiseLevel: { level: 1, isSessionWrite: false, isOfMembers: true },
  changeMember: { level: 2, isSessionWrite: false },
  changeAuth: { level: 3, isSessionWrite: false },
  changeAlarm: { level: 4, isSessionWrite: false },
} as const satisfies Readonly<Record<Command['kind'], CommandFacts>>;

type Kinds = typeof COMMAND_KINDS;
type SessionWriteKind = {
  [Kind in keyof Kinds]: Kinds[Kind]['isSessionWrite'] extends true ? Kind : never;
}[keyof Kinds];

/** Commands that a session may write. */
export type SessionWrite = Extract<Command, { readonly kind: SessionWriteKind }>;

export function isSessionWrite(command: Command): command is SessionWrite {
  return isSessionWriteKind(command.kind);
}

export function isSessionWriteKind(kind: Command['kind']): kind is SessionWriteKind {
  return COMMAND_KINDS[kind].isSessionWrite;
}

/** Older members take a peer URL that begins with https for a mistake. */
const SECURE_PEERS_LEVEL = 3;

export function levelOf(command: Command): number {
  const isSecure = command.kind === 'changeMember' && command.peerUrls.some((url) => url.startsWith('https:'));
  return isSecure ? SECURE_PEERS_LEVEL : COMMAND_KINDS[command.kind].level;
}

export function isOfMembers({ kind }: { readonly kind: string }): boolean {
  const kinds: Readonly<Record<string, CommandFacts>> = COMMAND_KINDS;
  return kinds[kind]?.isOfMembers === true;
}
