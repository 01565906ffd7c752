/**
 * The alarms of the cluster: while one is raised, every member refuses the requests that it is about. A member that runs out of space
 * raises one by itself, and takes it back when there is space again. An operator may raise and clear those of any member.
 */
import { compareBigints } from '../lib/bytes.js';
import { memberName } from '../lib/member-name.js';
import type { Action } from './auth/authorize.js';
import type { Alarm, AlarmType, ChangeAlarmCommand, TxnOp } from './model/command.js';
import { isReadOnlyTxn } from './read-only-txn.js';
import { type Refusal, refuse } from './model/refusal.js';
import type { StateWrite } from './model/result.js';

/** Operators may name members that do not exist, as in etcd. */
export const ALARMS_MAX = 1_000;

/** `alarms`: those that the command is about, and that are or were there. */
export interface ChangedAlarms {
  readonly alarms: readonly Alarm[];
  readonly writes: readonly StateWrite[];
}

export class AlarmTable {
  /** Ascending by member and type. The list never changes; a change makes a new one. */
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

  /** Why nobody may do that now; undefined: no alarm is about it. */
  refusalOf(action: Action): Refusal | undefined {
    // Every write asks, and there is hardly ever one.
    if (this.#all.length === 0) return undefined;
    const corrupt = changesData(action) ? this.#first('corrupt') : undefined;
    if (corrupt !== undefined) return refuse('CORRUPT', `the alarm of ${memberName(corrupt.member)}`);
    const full = needsSpace(action) ? this.#first('noSpace') : undefined;
    return full && refuse('NO_SPACE', `${memberName(full.member)} has no space: delete keys and compact`);
  }

  change({ change, alarm }: ChangeAlarmCommand): ChangedAlarms | Refusal {
    const known = this.find(alarm.member, alarm.type);
    if (change === 'clear') {
      // What an operator has raised stays until an operator clears it.
      const isMeant = known !== undefined && (known.isOwn || !alarm.isOwn);
      return isMeant ? { alarms: [known], writes: this.#remove([known]) } : { alarms: [], writes: [] };
    }
    if (known !== undefined && (alarm.isOwn || !known.isOwn)) return { alarms: [known], writes: [] };
    if (known === undefined && this.#all.length >= ALARMS_MAX) {
      return refuse('TOO_MANY_ALARMS', `there are ${ALARMS_MAX} already`);
    }
    this.#all = [...this.#all.filter((one) => one !== known), alarm].sort(byPlace);
    return { alarms: [alarm], writes: [{ kind: 'putAlarm', alarm }] };
  }

  /** The member is one no longer. */
  forget(member: bigint): readonly StateWrite[] {
    return this.#remove(this.#all.filter((alarm) => alarm.member === member));
  }

  #remove(gone: readonly Alarm[]): readonly StateWrite[] {
    this.#all = this.#all.filter((alarm) => !gone.includes(alarm));
    return gone.map((alarm) => ({ kind: 'deleteAlarm', alarm }));
  }

  #first(type: AlarmType): Alarm | undefined {
    return this.#all.find((alarm) => alarm.type === type);
  }
}

/** As on the disk. */
function byPlace(a: Alarm, b: Alarm): number {
  return compareBigints(a.member, b.member) || (a.type === 'noSpace' ? -1 : 1);
}

/** What others than apply may do with it. */
export type AlarmView = Pick<AlarmTable, 'all' | 'find'>;

/** What makes the data larger. Whatever frees space goes on, and so do leases, sessions and locks: processes live by them (adr/0022). */
function needsSpace(action: Action | TxnOp): boolean {
  if (action.kind === 'put') return true;
  return action.kind === 'txn' && [...action.success, ...action.failure].some(needsSpace);
}

/** As in etcd. Leases go on ending, because locks hang on them. */
function changesData(action: Action): boolean {
  switch (action.kind) {
    case 'put':
    case 'deleteRange':
    case 'compact':
    case 'leaseGrant':
    case 'leaseRevoke':
      return true;
    case 'txn':
      return !isReadOnlyTxn(action);
    default:
      return false;
  }
}
