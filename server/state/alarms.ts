/**
 * Cluster alarms (NOSPACE, CORRUPT). While one is raised, every member rejects the requests that it covers. A member
 * that runs out of space raises and clears its own alarm. An operator may raise and clear the alarms of any member.
 */
import { compareBigints } from '../lib/bytes.ts';
import { memberName } from '../lib/member-name.ts';
import type { Action } from './auth/authorize.ts';
import { commandFacts } from './model/command-kinds.ts';
import type { Alarm, AlarmType, ChangeAlarmCommand, ReserveState, TxnOp } from './model/command.ts';
import { isReadOnlyTxn } from './read-only-txn.ts';
import { type Refusal, refuse } from './model/refusal.ts';
import type { StateWrite } from './model/result.ts';
import { checkReserve, reserveUseOf } from './reserve.ts';
import { isPlainOp, lookUpOpKind } from './txn/op-kinds.ts';

/** Maximum number of raised alarms. As in etcd, an operator may raise alarms for member IDs that do not exist. */
export const ALARMS_MAX = 1_000;

/** The result of an alarm command. `alarms` holds the alarm that is now raised or was just cleared, if any. */
export interface ChangedAlarms {
  readonly alarms: readonly Alarm[];
  readonly writes: readonly StateWrite[];
}

export class AlarmTable {
  /** Sorted by member and type. A change replaces the array and never mutates it. */
  #all: readonly Alarm[];

  constructor(alarms: readonly Alarm[] = []) {
    this.#all = alarms;
  }

  all(): readonly Alarm[] {
    return this.#all;
  }

  find(member: bigint, type: AlarmType): Alarm | undefined {
    return this.#all.find((alarm) => alarm.member === member && alarm.type === type);
  }

  get hasNoSpace(): boolean {
    return this.#all.length > 0 && this.#first('noSpace') !== undefined;
  }

  /** What the writes during the present NOSPACE alarms have used of the reserve, or undefined if none has used it. */
  get reserve(): ReserveState | undefined {
    return this.#reserveHolder?.reserve;
  }

  /** Returns the error if a raised alarm forbids `action`. `liveBytes` is the size of the existing keys. */
  refusalOf(action: Action, liveBytes: number): Refusal | undefined {
    // Fast path: this runs for every write, and alarms are rare.
    if (this.#all.length === 0) return undefined;
    const corrupt = changesData(action) ? this.#first('corrupt') : undefined;
    if (corrupt !== undefined) return refuse('CORRUPT', `the alarm of ${memberName(corrupt.member)}`);
    const full = needsSpace(action) ? this.#first('noSpace') : undefined;
    if (full === undefined) return undefined;
    const use = reserveUseOf(action);
    if (use === undefined)
      return refuse('NO_SPACE', `${memberName(full.member)} has no space: delete keys and compact`);
    return this.reserve && checkReserve(use, this.reserve, liveBytes);
  }

  /** Counts a write that has used the reserve. `liveBytes` is the size of the existing keys before it. */
  useReserve(bytes: number, liveBytes: number): readonly StateWrite[] {
    const reserve = this.reserve ?? { liveBytes, writtenBytes: 0 };
    return this.#setReserve({ ...reserve, writtenBytes: reserve.writtenBytes + bytes });
  }

  /** Records a compaction, which frees the history that the writes from the reserve have left. */
  compacted(): readonly StateWrite[] {
    return this.reserve === undefined ? [] : this.#setReserve({ ...this.reserve, writtenBytes: 0 });
  }

  change({ change, alarm }: ChangeAlarmCommand): ChangedAlarms | Refusal {
    const known = this.find(alarm.member, alarm.type);
    if (change === 'clear') {
      // An automatic clear (`isOwn`) removes only an alarm that a member raised. An operator may clear any alarm.
      const mayClear = known !== undefined && (known.isOwn || !alarm.isOwn);
      return mayClear ? { alarms: [known], writes: this.#remove([known]) } : { alarms: [], writes: [] };
    }
    if (known !== undefined && (alarm.isOwn || !known.isOwn)) return { alarms: [known], writes: [] };
    if (known === undefined && this.#all.length >= ALARMS_MAX) {
      return refuse('TOO_MANY_ALARMS', `there are ${ALARMS_MAX} already`);
    }
    const kept = this.#replaceAll([...this.#all.filter((one) => one !== known), alarm].sort(inDiskOrder));
    return { alarms: [alarm], writes: [{ kind: 'putAlarm', alarm }, ...kept] };
  }

  /** Clears the alarms of a member that was removed from the cluster. */
  forget(member: bigint): readonly StateWrite[] {
    return this.#remove(this.#all.filter((alarm) => alarm.member === member));
  }

  #remove(gone: readonly Alarm[]): readonly StateWrite[] {
    const kept = this.#replaceAll(this.#all.filter((alarm) => !gone.includes(alarm)));
    return [...gone.map((alarm) => ({ kind: 'deleteAlarm', alarm }) as const), ...kept];
  }

  /** Replaces the alarms. If that drops the one that records the use of the reserve, another NOSPACE alarm takes over. */
  #replaceAll(alarms: readonly Alarm[]): readonly StateWrite[] {
    const { reserve } = this;
    this.#all = alarms;
    return reserve === undefined || this.reserve !== undefined ? [] : this.#setReserve(reserve);
  }

  get #reserveHolder(): Alarm | undefined {
    return this.#all.find(({ reserve }) => reserve !== undefined) ?? this.#first('noSpace');
  }

  #setReserve(reserve: ReserveState): readonly StateWrite[] {
    const holder = this.#reserveHolder;
    if (holder === undefined) return [];
    const alarm = { ...holder, reserve };
    this.#all = this.#all.map((one) => (one === holder ? alarm : one));
    return [{ kind: 'putAlarm', alarm }];
  }

  #first(type: AlarmType): Alarm | undefined {
    return this.#all.find((alarm) => alarm.type === type);
  }
}

/** Orders alarms like their keys on disk. */
function inDiskOrder(a: Alarm, b: Alarm): number {
  return compareBigints(a.member, b.member) || (a.type === 'noSpace' ? -1 : 1);
}

/** The read-only part of the table, for code outside apply. */
export type AlarmView = Pick<AlarmTable, 'all' | 'find' | 'hasNoSpace' | 'reserve'>;

/**
 * Whether NOSPACE blocks the action: only writes of values, also inside transactions. Deletes and compactions free
 * space, and running processes depend on leases, sessions and locks (adr/0022).
 */
function needsSpace(action: Action | TxnOp): boolean {
  if (isPlainOp(action)) return lookUpOpKind(action).needsSpace;
  return action.kind === 'txn' && [...action.success, ...action.failure].some(needsSpace);
}

/** Whether CORRUPT blocks the action. */
function changesData(action: Action): boolean {
  return commandFacts(action)?.changesData === true && !(action.kind === 'txn' && isReadOnlyTxn(action));
}
