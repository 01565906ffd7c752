/**
 * Checks the outcome that the SDK reported for each write against the log. `applied` must have taken effect exactly
 * once, `notApplied` never, and `unknown` at most once.
 */
import type { Outcome as SdkOutcome } from '../../../../client/core/outcome.ts';
import type { Call } from '../../checkers/operation.ts';
import type { SessionRecords } from '../world/workload-deps.ts';
import { markOf } from '../checks/write-marks.ts';
import { describeCall } from './describe-call.ts';
import type { Findings } from './findings.ts';
import type { Tally } from './tally.ts';

interface ReportedWrite {
  readonly who: string;
  readonly call: Call;
  readonly mark: string;
  readonly outcome: SdkOutcome;
  /** The error code, used only in violation messages. */
  readonly code: string;
}

export class OutcomeChecker {
  readonly #reported: ReportedWrite[] = [];

  /** Records a write's outcome: `applied` and `OK` for a success. Writes that the log cannot identify are ignored. */
  add(who: string, call: Call, outcome: SdkOutcome, code: string): void {
    const mark = markOf(call);
    if (mark !== undefined) this.#reported.push({ who, call, mark, outcome, code });
  }

  /** Runs the check once no call is pending. `versions` has the final versions of the keys that are never deleted. */
  judge(records: SessionRecords, versions: ReadonlyMap<string, number>, findings: Findings, tally: Tally): void {
    const puts = new Map<string, number>();
    for (const { who, call, mark, outcome, code } of this.#reported) {
      const times = records.effectsOf(mark);
      if (call.kind === 'put') puts.set(call.key, (puts.get(call.key) ?? 0) + times);
      tally.add(`sdk write ${outcome}`);
      if (outcome === 'unknown' && times === 1) tally.add('sdk write unknown that took effect');
      const isValid = times <= 1 && (outcome === 'unknown' || times === (outcome === 'applied' ? 1 : 0));
      if (isValid) continue;
      findings.add(
        'sdk-outcome',
        `${who} ${describeCall(call)}: reported ${outcome} (${code}), took effect ${times} times`,
      );
    }
    for (const [key, version] of versions) {
      const put = puts.get(key) ?? 0;
      const inLog = records.putsOf(key);
      if (version === put && version === inLog) continue;
      findings.add('sdk-version', `${key} has version ${version}, after ${put} puts by calls and ${inLog} in the log`);
    }
  }
}
