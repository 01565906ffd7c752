/** The gRPC service etcdserverpb.Maintenance: status, alarms, defragmentation, leader transfer and state hashes. */
import {
  type AlarmRequest,
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  MaintenanceDefinition,
} from '../../../proto/gen/etcd/maintenance.ts';
import { clampedInteger } from '../../lib/integers.ts';
import type { Logger } from '../../lib/logger.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { AuthMember } from '../../member/auth/auth-member.ts';
import { etcdApiVersion, etcdClusterVersion } from '../../member/etcd-version.ts';
import { alarmNames } from '../../member/health.ts';
import type { AlarmsReply, Admin, MemberStatus, RequestOptions } from '../../member/member.ts';
import type { Alarm } from '../../state/model/command.ts';
import { refuseDowngrade } from './downgrade.ts';
import { wireErrors } from '../call/errors.ts';
import { headerOnly, headerToWire } from '../kv/kv-response.ts';
import type { UnaryCalls } from '../call/unary-calls.ts';

/** A hash holds one slice of the history at a time. */
const HASHING = { workBytes: 4 * 1024 * 1024 } as const;

export interface MaintenanceDeps {
  readonly auth: Pick<AuthMember, 'allow'>;
  /** Returns the conditions that an operator should know about even though the member works. */
  readonly warnings: () => readonly string[];
  /** The storage quota, or 0 if there is none. */
  readonly quotaBytes: number;
  readonly logger: Logger;
}

export function serveMaintenance(
  calls: UnaryCalls,
  member: Admin,
  { auth, warnings, quotaBytes, logger }: MaintenanceDeps,
): void {
  const { alarm, defragment, downgrade, status, hash, hashKV, moveLeader } = MaintenanceDefinition.methods;

  calls.serve(MaintenanceDefinition, status, async () => statusToWire(await member.status(), warnings(), quotaBytes), {
    isForLearners: () => true,
  });

  calls.serve(MaintenanceDefinition, alarm, async (request, { options }) => {
    await auth.allow({ kind: request.action === AlarmAction.GET ? 'anyUser' : 'administer' }, options);
    const { header, alarms } = await applyAlarmRequest(member, request, options);
    return { header: headerToWire(header), alarms: alarms.map(alarmToWire) };
  });

  // etcd blocks the member while it defragments. Here it runs in the background, and the call returns at once.
  calls.serve(MaintenanceDefinition, defragment, async () => {
    member.defragment().then(
      () => logger.info('defragmented'),
      (error: unknown) => logger.warn('defragmentation failed', { error }),
    );
    return { header: undefined };
  });

  calls.serve(MaintenanceDefinition, moveLeader, async ({ targetID }, { options }) => {
    await member.moveLeader(targetID, options);
    return headerOnly(await member.status());
  });

  calls.serve(MaintenanceDefinition, downgrade, async (request) => {
    const { featureLevel } = await member.status();
    return refuseDowngrade(request, featureLevel);
  });

  calls.serve(
    MaintenanceDefinition,
    hash,
    async (_, context) => {
      const result = await member.hash(context.abortable());
      return { header: headerToWire(result.header), hash: result.hash };
    },
    HASHING,
  );

  calls.serve(
    MaintenanceDefinition,
    hashKV,
    async (request, context) => {
      const revision = clampedInteger(request.revision);
      if (revision < 0) throw new QuorateError('INVALID_REVISION', `${request.revision} is below 0`);
      const result = await member.hashKv(revision, context.abortable());
      return {
        header: headerToWire(result.header),
        hash: result.hash,
        compactRevision: BigInt(result.compactRevision),
        hashRevision: BigInt(result.hashRevision),
      };
    },
    HASHING,
  );
}

const alarmTypes = { noSpace: AlarmType.NOSPACE, corrupt: AlarmType.CORRUPT } as const;

function alarmToWire({ member, type }: Alarm): { memberID: bigint; alarm: AlarmType } {
  return { memberID: member, alarm: alarmTypes[type] };
}

async function applyAlarmRequest(
  member: Admin,
  { action, memberID, alarm }: AlarmRequest,
  options: RequestOptions,
): Promise<AlarmsReply> {
  if (action === AlarmAction.GET) {
    const { header, alarms } = await member.alarms(options);
    return { header, alarms: alarms.filter(({ type }) => alarm === AlarmType.NONE || alarm === alarmTypes[type]) };
  }
  if (action !== AlarmAction.ACTIVATE && action !== AlarmAction.DEACTIVATE) {
    throw new QuorateError('UNIMPLEMENTED', `/etcdserverpb.Maintenance/Alarm: action ${action}`);
  }
  // As in etcd, a request to raise or clear the alarm type NONE changes nothing and returns no alarms.
  if (alarm === AlarmType.NONE) return { ...(await member.alarms(options)), alarms: [] };
  const type = (['noSpace', 'corrupt'] as const).find((one) => alarmTypes[one] === alarm);
  if (type === undefined) throw new QuorateError('UNIMPLEMENTED', `/etcdserverpb.Maintenance/Alarm: alarm ${alarm}`);
  const change = action === AlarmAction.ACTIVATE ? 'raise' : 'clear';
  return member.changeAlarm({ change, alarm: { member: memberID, type, isOwn: false } }, options);
}

/** Formats an alarm exactly as etcd 3.5 does, including the trailing space. */
function alarmText({ member, type }: Alarm): string {
  return `${member === 0n ? '' : `memberID:${member} `}alarm:${alarmNames[type]} `;
}

function statusToWire(status: MemberStatus, warnings: readonly string[], quotaBytes: number) {
  return {
    header: headerToWire(status.header),
    version: etcdApiVersion,
    dbSize: BigInt(status.allocatedBytes),
    leader: status.leader,
    raftIndex: BigInt(status.commitIndex),
    raftTerm: BigInt(status.header.raftTerm),
    raftAppliedIndex: BigInt(status.appliedIndex),
    errors: [...(status.leader === 0n ? [wireErrors.NO_LEADER.text] : []), ...status.alarms.map(alarmText)],
    dbSizeInUse: BigInt(status.liveBytes),
    isLearner: status.isLearner,
    storageVersion: etcdClusterVersion,
    dbSizeQuota: BigInt(quotaBytes),
    downgradeInfo: { enabled: false, targetVersion: '' },
    warnings: [...warnings],
  };
}
