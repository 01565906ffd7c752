/** The methods of quorate.v1.Diagnosis that report stuck work. They work on learners and without a leader. */
import { DiagnosisDefinition, type StuckWork as WireStuckWork } from '@quorate/proto/quorate/v1/diagnosis.js';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.js';
import { clampedInteger, wholeMs } from '../../lib/integers.js';
import type { StuckWork, WorkMonitor } from '../../member/work/work-monitor.js';
import { PROBLEM_CODES } from '../../member/work/work-state.js';
import { NOBODY } from '../../state/model/caller.js';
import type { UnaryCalls } from '../call/unary-calls.js';

export type WorkSource = Pick<WorkMonitor, 'report' | 'agesOf'>;

/** The most problems of one code in a response, so that one kind of problem cannot displace the others. */
const PROBLEMS_PER_CODE_MAX = 50;
/** The heap of a response, and of one requested revision with its age. A revision can take one byte. */
const RESPONSE_BYTES = 1024 * 1024;
const REVISION_BYTES = 80;

const NO_WORK: WorkSource = {
  report: async () => ({ stuck: [], jobs: { ready: 0, delayed: 0, active: 0, dead: 0 }, isComplete: true }),
  agesOf: (revisions) => revisions.map(() => 0),
};

export function serveWork(calls: UnaryCalls, work = NO_WORK): void {
  const { stuck, revisionAges } = DiagnosisDefinition.methods;
  const isForLearners = (): boolean => true;

  calls.serve(
    DiagnosisDefinition,
    stuck,
    async ({ feed }, { options }) => {
      const report = await work.report({
        caller: options.caller ?? NOBODY,
        feed: feed.length === 0 ? undefined : byteStringFrom(feed),
        deadline: options.deadline,
      });
      const listed = PROBLEM_CODES.flatMap((code) =>
        report.stuck
          .filter((one) => one.code === code)
          .sort((a, b) => b.count - a.count)
          .slice(0, PROBLEMS_PER_CODE_MAX),
      );
      return { work: listed.map(toWire), more: !report.isComplete || listed.length < report.stuck.length };
    },
    { isForLearners, workBytes: RESPONSE_BYTES },
  );

  calls.serve(
    DiagnosisDefinition,
    revisionAges,
    async ({ revisions }) => ({ agesMs: work.agesOf(revisions.map((one) => clampedInteger(one))).map(wholeMs) }),
    { isForLearners, bytesPerPackedByte: REVISION_BYTES },
  );
}

function toWire({ code, namespace, name, count, ageMs, client = '', error = '' }: StuckWork): WireStuckWork {
  return { code, namespace: bytesFrom(namespace), name: bytesFrom(name), count, ageMs: wholeMs(ageMs), client, error };
}
