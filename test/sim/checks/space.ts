/**
 * Checks the storage quota. While any member has a space alarm, no put takes effect. Without an alarm, no entry fails
 * with NO_SPACE. The check tracks alarms itself, from the committed log.
 */
import type { TxnOp } from '../../../server/state/model/command.js';
import type { Report } from './check-report.js';
import type { ReferenceEntry, ReferenceState } from './reference-state.js';

export class SpaceChecks {
  readonly #report: Report;
  /** The members that have a space alarm. */
  readonly #full = new Set<bigint>();

  constructor(report: Report, reference: ReferenceState) {
    this.#report = report;
    reference.follow((entry) => this.#follow(entry));
  }

  #follow({ index, command, applied }: ReferenceEntry): void {
    const { outcome, isReplay } = applied;
    const isRefused = !outcome.ok && outcome.code === 'NO_SPACE';
    const isWrong = this.#full.size > 0 ? outcome.ok && isPut(command) : isRefused;
    if (isWrong && isReplay !== true) {
      const alarms = [...this.#full].join(' ') || 'no member';
      const text = `a ${command.kind} ${isRefused ? 'is refused' : 'takes effect'}, with an alarm of ${alarms}`;
      this.#report('space-matches-log', `entry ${index}: ${text}`);
    }
    if (command.kind === 'changeMember' && (command.change === 'remove' || command.change === 'replace')) {
      this.#full.delete(command.change === 'remove' ? command.id : (command.replaces ?? 0n));
    }
    if (command.kind !== 'changeAlarm' || !outcome.ok) return;
    if (command.change === 'raise') this.#full.add(command.alarm.member);
    else this.#full.delete(command.alarm.member);
  }
}

function isPut(op: { readonly kind: string } | TxnOp): boolean {
  if (op.kind === 'put') return true;
  return 'success' in op && [...op.success, ...op.failure].some(isPut);
}
