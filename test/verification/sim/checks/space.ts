/**
 * Checks the NOSPACE alarm and the reserve. While any member has an alarm, a write takes effect only from the reserve, and
 * only within the reserve's bounds. No other entry fails with NO_SPACE. The check tracks the alarms, the size of the keys
 * and the use of the reserve itself, from the committed log.
 */
import type { Command, PlainOp, ReserveUse, TxnOp } from '../../../../server/state/model/command.ts';
import type { Event } from '../../../../server/state/model/result.ts';
import { Tally } from '../workload/tally.ts';
import type { Report } from './check-report.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';

const MIB = 1024 * 1024;
/** By how much the keys may grow during an alarm, and how much may be written between two compactions. */
const RESERVE = { records: { grown: 2 * MIB, written: 16 * MIB }, data: { grown: MIB, written: 8 * MIB } } as const;
/** The bytes that a stored version takes in addition to its key and value. */
const RECORD_BYTES = 48;

export class SpaceChecks {
  readonly #report: Report;
  readonly #reference: ReferenceState;
  readonly #tally = new Tally();
  /** The members that have a space alarm. */
  readonly #full = new Set<bigint>();
  /** The length of each existing key's value. */
  readonly #valueBytes = new Map<string, number>();
  #liveBytes = 0;
  #reserve: { readonly liveBytes: number; writtenBytes: number } | undefined;

  constructor(report: Report, reference: ReferenceState) {
    this.#report = report;
    this.#reference = reference;
    reference.follow((entry) => this.#follow(entry));
  }

  get hasAlarm(): boolean {
    this.#reference.catchUp();
    return this.#full.size > 0;
  }

  get counts(): Readonly<Record<string, number>> {
    return this.#tally.counts;
  }

  #follow(entry: ReferenceEntry): void {
    const { index, command, applied, machine } = entry;
    const use = this.#full.size > 0 && 'reserve' in command ? command.reserve : undefined;
    if (applied.isReplay !== true) {
      if (use === undefined) this.#checkAlarm(entry);
      else this.#checkReserve(entry, use);
      if (applied.outcome.ok) this.#change(command);
    }
    for (const event of applied.events) this.#count(event);
    const [recorded, expected] = [machine.alarms.reserve, this.#reserve];
    if (recorded?.liveBytes === expected?.liveBytes && recorded?.writtenBytes === expected?.writtenBytes) return;
    const text = `the use of the reserve is ${JSON.stringify(recorded)}, not ${JSON.stringify(expected)}`;
    this.#report('reserve-matches-log', `entry ${index}, ${command.kind}: ${text}`);
  }

  #checkAlarm({ index, command, applied: { outcome } }: ReferenceEntry): void {
    const isRefused = !outcome.ok && outcome.code === 'NO_SPACE';
    if (!(this.#full.size > 0 ? outcome.ok && writesOf(command).length > 0 : isRefused)) return;
    const alarms = [...this.#full].join(' ') || 'no member';
    const text = `a ${command.kind} ${isRefused ? 'is refused' : 'takes effect'}, with an alarm of ${alarms}`;
    this.#report('space-matches-log', `entry ${index}: ${text}`);
  }

  #checkReserve({ index, command, applied: { outcome, events } }: ReferenceEntry, use: ReserveUse): void {
    const reserve = this.#reserve ?? { liveBytes: this.#liveBytes, writtenBytes: 0 };
    const grown = this.#liveBytes - reserve.liveBytes;
    const isExhausted = grown >= RESERVE[use].grown || reserve.writtenBytes >= RESERVE[use].written;
    if (isExhausted ? outcome.ok : !outcome.ok && outcome.code === 'NO_SPACE') {
      const state = `the keys have grown by ${grown} bytes, and ${reserve.writtenBytes} are written`;
      this.#report(
        'reserve-bounds',
        `entry ${index}: a write of ${use} ${outcome.ok ? 'takes effect' : 'is refused'}; ${state}`,
      );
    }
    if (events.length === 0) return;
    for (const op of writesOf(command)) reserve.writtenBytes += RECORD_BYTES + op.key.length + this.#valueBytesOf(op);
    this.#reserve = reserve;
    this.#tally.add(`reserve writes of ${use}`);
    if (use === 'records' && grown >= RESERVE.data.grown) this.#tally.add('reserve writes beyond the part for data');
  }

  #valueBytesOf(op: PlainOp): number {
    if (op.kind === 'put' && op.ignoreValue) return this.#valueBytes.get(op.key) ?? 0;
    return 'value' in op ? op.value.length : 0;
  }

  /** Follows a successful command that may change the alarms or refill the reserve. */
  #change(command: Command): void {
    const before = this.#full.size;
    if (command.kind === 'compact' && this.#reserve !== undefined) this.#reserve.writtenBytes = 0;
    if (command.kind === 'changeMember' && (command.change === 'remove' || command.change === 'replace'))
      this.#full.delete(command.change === 'remove' ? command.id : (command.replaces ?? 0n));
    if (command.kind === 'changeAlarm' && command.change === 'raise') this.#full.add(command.alarm.member);
    if (command.kind === 'changeAlarm' && command.change === 'clear') this.#full.delete(command.alarm.member);
    if (before === 0 || this.#full.size > 0) return;
    this.#reserve = undefined;
    this.#tally.add('alarms ended');
  }

  #count({ type, kv: { key, value } }: Event): void {
    const before = this.#valueBytes.get(key);
    if (before !== undefined) this.#liveBytes -= RECORD_BYTES + key.length + before;
    this.#valueBytes.delete(key);
    if (type !== 'put') return;
    this.#liveBytes += RECORD_BYTES + key.length + value.length;
    this.#valueBytes.set(key, value.length);
  }
}

/** Returns the operations, in both branches, that store a value. */
function writesOf(op: Command | TxnOp): readonly PlainOp[] {
  if (op.kind === 'txn') return [...op.success, ...op.failure].flatMap(writesOf);
  return op.kind === 'put' || op.kind === 'add' || op.kind === 'append' || op.kind === 'enqueue' ? [op] : [];
}
