/** Encodes and decodes the commands in log entries. An unknown or malformed command stops the node. */
import { BinaryWriter } from '@bufbuild/protobuf/wire';
import * as wire from '../../../proto/gen/quorate/internal/command.ts';
import { InvariantError } from '../../../common/assert.ts';
import { safeInteger } from '../../lib/integers.ts';
import { NewerReleaseError } from '../../lib/newer-release-error.ts';
import { ReusedWriter } from '../../lib/reused-writer.ts';
import { NOBODY } from '../../state/model/caller.ts';
import { deleteFromWire, putFromWire } from '../../state/model/op-messages.ts';
import { authChangeFromWire, authChangeToWire } from './auth-change-codec.ts';
import type { LoggedCommand, Origin, ProposalId } from './logged-command.ts';
import { deleteToWire, putToWire, txnFromWire, txnToWire } from './op-codec.ts';
import { encodePut, readPut } from './put-codec.ts';
import type {
  ChangeMemberCommand,
  Command,
  ExpiredLease,
  LeaseGranted,
  LeaseRevokeCommand,
  ReserveUse,
  Stamp,
} from '../../state/model/command.ts';
import { reserveUseOf } from '../../state/reserve.ts';
import { alarmFromWire, alarmToWire } from '../../storage/codec/alarm-records.ts';
import { grantCommandFromWire, grantCommandToWire } from './grant-command-codec.ts';
import { outageGraceOf } from '../../lib/outage-grace.ts';

export type { Origin, ProposalId };

const COMMAND_VERSION = 1;

/** Indexed by protobuf enum number. */
const RESERVE_USES: readonly (ReserveUse | undefined)[] = [undefined, 'records', 'data'];

const writer = new ReusedWriter(() => new BinaryWriter());

export function encodeCommand(id: ProposalId, command: Command, { stamp, caller = NOBODY }: Origin = {}): Buffer {
  const reserve = reserveUseOf(command);
  if (command.kind === 'put' && command.lease === 0n && reserve === undefined)
    return encodePut(id, command, stamp, caller);
  const message: wire.LogCommand = {
    version: COMMAND_VERSION,
    // No proposal waits for `raiseLevel`, so it is stored without an ID.
    id: command.kind === 'raiseLevel' ? undefined : idToWire(id),
    command: toWire(command),
    stamp: stamp && stampToWire(stamp),
    caller: BigInt(caller),
    reserve: RESERVE_USES.indexOf(reserve) as wire.ReserveUse,
  };
  return writer.encode((to) => wire.LogCommand.encode(message, to));
}

function idToWire({ member, boot, seq }: ProposalId): wire.ProposalId {
  return { member, boot: BigInt(boot), seq: BigInt(seq) };
}

/** The proposal id of an entry that no client waits for. */
const NO_PROPOSAL: ProposalId = { member: 0n, boot: 0, seq: 0 };

/** Throws NewerReleaseError for an unknown command, and InvariantError for malformed bytes. */
export function decodeCommand(bytes: Uint8Array): LoggedCommand {
  try {
    return readPut(bytes) ?? loggedFromWire(wire.LogCommand.decode(bytes));
  } catch (error) {
    if (error instanceof InvariantError || error instanceof NewerReleaseError) throw error;
    throw new InvariantError('malformed command in a log entry', { bytes: bytes.length, error: String(error) });
  }
}

function loggedFromWire({ version, id, command, stamp, caller, reserve }: wire.LogCommand): LoggedCommand {
  if (id === undefined && command?.$case !== 'raiseLevel')
    throw new InvariantError('a log entry without a proposal id');
  if (version !== COMMAND_VERSION || command === undefined) {
    throw new NewerReleaseError('the log holds an unknown command');
  }
  const logged: { -readonly [Field in keyof LoggedCommand]: LoggedCommand[Field] } = {
    id: id === undefined ? NO_PROPOSAL : { member: id.member, boot: safeInteger(id.boot), seq: safeInteger(id.seq) },
    command: withReserve(fromWire(command), reserve),
    caller: safeInteger(caller),
  };
  if (stamp !== undefined) logged.stamp = stampFromWire(stamp);
  return logged;
}

function withReserve(command: Command, number: wire.ReserveUse): Command {
  if (number === wire.ReserveUse.NONE) return command;
  const reserve = RESERVE_USES[number];
  if (reserve !== undefined && (command.kind === 'put' || command.kind === 'txn')) return { ...command, reserve };
  throw new NewerReleaseError(`an unknown use ${number} of the reserve by a ${command.kind}`);
}

function stampToWire({ session, sequence, settled }: Stamp): wire.Stamp {
  return { session: BigInt(session), sequence: BigInt(sequence), settled: BigInt(settled) };
}

function stampFromWire({ session, sequence, settled }: wire.Stamp): Stamp {
  return { session: safeInteger(session), sequence: safeInteger(sequence), settled: safeInteger(settled) };
}

const MEMBER_CHANGES: Readonly<Record<ChangeMemberCommand['change'], wire.MemberChange>> = {
  add: wire.MemberChange.ADD,
  addLearner: wire.MemberChange.ADD_LEARNER,
  promote: wire.MemberChange.PROMOTE,
  remove: wire.MemberChange.REMOVE,
  update: wire.MemberChange.UPDATE,
  replace: wire.MemberChange.REPLACE,
};

type WireCommand = NonNullable<wire.LogCommand['command']>;

function toWire(command: Command): WireCommand {
  switch (command.kind) {
    case 'put':
      return { $case: 'put', value: putToWire(command) };
    case 'deleteRange':
      return { $case: 'deleteRange', value: deleteToWire(command) };
    case 'txn':
      return { $case: 'txn', value: txnToWire(command) };
    case 'compact':
      return { $case: 'compact', value: { revision: BigInt(command.revision) } };
    case 'publishMember': {
      const { id, name, clientUrls } = command;
      return { $case: 'publishMember', value: { id, name, clientUrls: [...clientUrls] } };
    }
    case 'leaseGrant':
      return {
        $case: 'leaseGrant',
        value: { id: command.id, ttlMs: BigInt(command.ttlMs), ...outageGraceOf(command) },
      };
    case 'leaseRevoke':
      return { $case: 'leaseRevoke', value: revokeToWire(command) };
    case 'leaseExpire':
      return { $case: 'leaseExpire', value: { term: BigInt(command.term), leases: command.leases.map(expiredToWire) } };
    case 'leaseCheckpoint': {
      const leases = command.leases.map((lease) => ({
        ...grantedToWire(lease),
        remainingMs: BigInt(lease.remainingMs),
      }));
      return { $case: 'leaseCheckpoint', value: { term: BigInt(command.term), leases } };
    }
    case 'sessionOpen':
      return {
        $case: 'sessionOpen',
        value: { clientName: command.clientName, ttlMs: BigInt(command.ttlMs) },
      };
    case 'clusterTime':
      return { $case: 'clusterTime', value: { term: BigInt(command.term), ms: BigInt(command.ms) } };
    case 'void':
      return { $case: 'void', value: {} };
    case 'raiseLevel':
      return { $case: 'raiseLevel', value: { level: command.level } };
    case 'changeMember': {
      const { change, id, peerUrls, replaces = 0n } = command;
      const value = { change: MEMBER_CHANGES[change], id, peerUrls: [...peerUrls], replaces };
      return { $case: 'changeMember', value };
    }
    case 'changeAuth':
      return { $case: 'changeAuth', value: { change: authChangeToWire(command.change) } };
    case 'changeAlarm':
      return { $case: 'changeAlarm', value: { alarm: alarmToWire(command.alarm), raise: command.change === 'raise' } };
    default:
      return grantCommandToWire(command);
  }
}

function fromWire(command: WireCommand): Command {
  switch (command.$case) {
    case 'put':
      return putFromWire(command.value);
    case 'deleteRange':
      return deleteFromWire(command.value);
    case 'txn':
      return txnFromWire(command.value);
    case 'compact':
      return { kind: 'compact', revision: safeInteger(command.value.revision) };
    case 'publishMember':
      return { kind: 'publishMember', ...command.value };
    case 'leaseGrant':
      return leaseGrantFromWire(command.value);
    case 'leaseRevoke':
      return revokeFromWire(command.value);
    case 'leaseExpire':
      return {
        kind: 'leaseExpire',
        term: safeInteger(command.value.term),
        leases: command.value.leases.map(expiredFromWire),
      };
    case 'leaseCheckpoint': {
      const leases = command.value.leases.map((lease) => ({
        ...grantedFromWire(lease),
        remainingMs: safeInteger(lease.remainingMs),
      }));
      return { kind: 'leaseCheckpoint', term: safeInteger(command.value.term), leases };
    }
    case 'sessionOpen': {
      const { clientName, ttlMs } = command.value;
      return { kind: 'sessionOpen', clientName, ttlMs: safeInteger(ttlMs) };
    }
    case 'clusterTime':
      return { kind: 'clusterTime', term: safeInteger(command.value.term), ms: safeInteger(command.value.ms) };
    case 'void':
      return { kind: 'void' };
    case 'raiseLevel':
      return { kind: 'raiseLevel', level: command.value.level };
    case 'changeMember': {
      const { id, peerUrls, replaces } = command.value;
      const change = memberChangeFrom(command.value.change);
      return { kind: 'changeMember', change, id, peerUrls, ...(replaces !== 0n && { replaces }) };
    }
    case 'changeAuth':
      return { kind: 'changeAuth', change: authChangeFromWire(command.value.change) };
    case 'changeAlarm': {
      const { alarm, raise } = command.value;
      if (alarm === undefined) throw new InvariantError('alarm command without an alarm in the log');
      return { kind: 'changeAlarm', change: raise ? 'raise' : 'clear', alarm: alarmFromWire(alarm) };
    }
    default:
      return grantCommandFromWire(command);
  }
}

/** Throws NewerReleaseError for an unknown change: skipping it would make this member's member list diverge. */
function memberChangeFrom(change: wire.MemberChange): ChangeMemberCommand['change'] {
  const known = (Object.keys(MEMBER_CHANGES) as ChangeMemberCommand['change'][]).find(
    (name) => MEMBER_CHANGES[name] === change,
  );
  if (known === undefined) throw new NewerReleaseError(`an unknown membership change of kind ${change}`);
  return known;
}

function leaseGrantFromWire(grant: wire.LeaseGrantCommand): Command {
  return { kind: 'leaseGrant', id: grant.id, ttlMs: safeInteger(grant.ttlMs), ...outageGraceOf(grant) };
}

function grantedToWire({ id, grantedIndex }: LeaseGranted): wire.LeaseGranted {
  return { id, grantedIndex: BigInt(grantedIndex) };
}

function grantedFromWire({ id, grantedIndex }: wire.LeaseGranted): LeaseGranted {
  return { id, grantedIndex: safeInteger(grantedIndex) };
}

function expiredToWire(lease: ExpiredLease): wire.LeaseGranted {
  return { ...grantedToWire(lease), silentMs: lease.silentMs };
}

function expiredFromWire(lease: wire.LeaseGranted): ExpiredLease {
  const { silentMs } = lease;
  return { ...grantedFromWire(lease), ...(silentMs !== undefined && { silentMs }) };
}

function revokeToWire(command: LeaseRevokeCommand): wire.LeaseRevokeCommand {
  const { id, isForced, isLost, wasBlocked, isCanceled, sender } = command;
  return { id, isForced: isForced === true, isLost, wasBlocked, isCanceled, sender };
}

function revokeFromWire({ id, isForced, isLost, wasBlocked, isCanceled, sender }: wire.LeaseRevokeCommand): Command {
  return {
    kind: 'leaseRevoke',
    id,
    ...(isForced && { isForced }),
    ...(isLost && { isLost }),
    ...(wasBlocked && { wasBlocked }),
    ...(isCanceled && { isCanceled }),
    ...(sender !== undefined && { sender }),
  };
}
