/** Encodes and decodes alarms for the store and the log. */
import * as wire from '../../../proto/gen/quorate/internal/command.ts';
import { safeInteger } from '../../lib/integers.ts';
import type { Alarm, AlarmType } from '../../state/model/command.ts';
import { alarmSubkey } from './keys.ts';
import { enumValueAt } from './query-codec.ts';

/** Indexed by protobuf enum number. */
const ALARM_TYPES: readonly AlarmType[] = ['noSpace', 'corrupt'];

export function alarmToWire({ member, type, isOwn, reserve }: Alarm): wire.Alarm {
  const used = reserve && { liveBytes: BigInt(reserve.liveBytes), writtenBytes: BigInt(reserve.writtenBytes) };
  return { member, type: ALARM_TYPES.indexOf(type) as wire.AlarmType, isOwn, reserve: used };
}

export function alarmFromWire({ member, type, isOwn, reserve }: wire.Alarm): Alarm {
  const alarm = { member, type: enumValueAt(ALARM_TYPES, type), isOwn };
  if (reserve === undefined) return alarm;
  return {
    ...alarm,
    reserve: { liveBytes: safeInteger(reserve.liveBytes), writtenBytes: safeInteger(reserve.writtenBytes) },
  };
}

export function subkeyOfAlarm({ member, type }: Alarm): Buffer {
  return alarmSubkey(member, ALARM_TYPES.indexOf(type));
}

export function encodeAlarm(alarm: Alarm): Uint8Array {
  return wire.Alarm.encode(alarmToWire(alarm)).finish();
}

export function decodeAlarm(payload: Buffer): Alarm {
  return alarmFromWire(wire.Alarm.decode(payload));
}
