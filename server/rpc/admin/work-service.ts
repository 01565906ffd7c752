/** The methods of quorate.v1.Diagnosis that report stuck work. They work on learners and without a leader. */
import {
  DiagnosisDefinition,
  type StuckItem,
  type StuckWork as WireStuckWork,
} from '../../../proto/gen/quorate/v1/diagnosis.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { clampedInteger, wholeMs } from '../../lib/integers.ts';
import type { ReportedWork } from '../../member/work/reported-work.ts';
import type { WorkMonitor } from '../../member/work/work-monitor.ts';
import { PROBLEM_CODES, type StuckWork } from '../../member/work/work-state.ts';
import { NOBODY } from '../../state/model/caller.ts';
import type { UnaryCalls } from '../call/unary-calls.ts';
import { FLAT } from '../framing/wire-check.ts';
import { outcomesFromRequest } from './work-outcomes.ts';

export type WorkSource = Pick<WorkMonitor, 'report' | 'agesOf'>;
export type OutcomeSink = Pick<ReportedWork, 'fromClient'>;

/** The most problems of one code in a response, so that one kind of problem cannot displace the others. */
const PROBLEMS_PER_CODE_MAX = 50;
/** The most items in a response, and the most bytes of their names and texts. */
const ITEMS_MAX = { count: 1_000, bytes: 512 * 1024 } as const;
/** The heap of a response, and of one requested revision with its age. A revision can take one byte. */
const RESPONSE_BYTES = 2 * 1024 * 1024;
const REVISION_BYTES = 80;
/** The largest `count` that the response can encode. Clients report counts, so their sum can exceed it. */
const COUNT_MAX = 2 ** 32 - 1;

const NO_WORK: WorkSource = {
  report: async () => ({ stuck: [], jobs: { ready: 0, delayed: 0, active: 0, dead: 0 }, isComplete: true }),
  agesOf: (revisions) => revisions.map(() => 0),
};

export function serveWork(calls: UnaryCalls, work = NO_WORK, sink?: OutcomeSink): void {
  const { stuck, report: reportOutcomes, revisionAges } = DiagnosisDefinition.methods;
  const isForLearners = (): boolean => true;

  calls.serve(
    DiagnosisDefinition,
    stuck,
    async ({ feed, workSet, electionsOnly = false }, { options }) => {
      const report = await work.report({
        caller: options.caller ?? NOBODY,
        feed: feed.length === 0 ? undefined : byteStringFrom(feed),
        workSet: workSet && byteStringFrom(workSet),
        electionsOnly,
        deadline: options.deadline,
      });
      const listed = PROBLEM_CODES.flatMap((code) =>
        report.stuck
          .filter((one) => one.code === code)
          .sort((a, b) => b.count - a.count)
          .slice(0, PROBLEMS_PER_CODE_MAX),
      );
      const items = itemsToWire(listed);
      return {
        work: listed.map((one) => toWire(one, items.get(one) ?? [])),
        more: !report.isComplete || listed.length < report.stuck.length,
      };
    },
    { isForLearners, workBytes: RESPONSE_BYTES },
  );

  calls.serve(
    DiagnosisDefinition,
    reportOutcomes,
    async (request, { options }) => {
      const outcomes = outcomesFromRequest(request);
      sink?.fromClient(outcomes, options.caller ?? NOBODY);
      return {};
    },
    { isForLearners, shape: { 1: FLAT } },
  );

  calls.serve(
    DiagnosisDefinition,
    revisionAges,
    async ({ revisions }) => ({ agesMs: work.agesOf(revisions.map((one) => clampedInteger(one))).map(wholeMs) }),
    { isForLearners, bytesPerPackedByte: REVISION_BYTES },
  );
}

function toWire(work: StuckWork, items: StuckItem[]): WireStuckWork {
  const { code, count, client = '', error = '', subject = '', token = 0 } = work;
  const names = { namespace: bytesFrom(work.namespace), name: bytesFrom(work.name) };
  return {
    code,
    ...names,
    count: Math.min(count, COUNT_MAX),
    invalid: work.invalid,
    ageMs: wholeMs(work.ageMs),
    client,
    error,
    subject,
    token: BigInt(token),
    ...work.expiry,
    items,
    itemPrefix: work.itemKeys && bytesFrom(work.itemKeys.prefix.slice(work.namespace.length)),
  };
}

/** Returns the items of each problem that fit into the limits. The problems take turns, so none displaces another. */
function itemsToWire(problems: readonly StuckWork[]): ReadonlyMap<StuckWork, StuckItem[]> {
  const lists = new Map(problems.map((problem) => [problem, [] as StuckItem[]]));
  let count = 0;
  let bytes = 0;
  // A problem that is set again goes to the end of the map, where this loop visits it again.
  const turns = new Map(lists);
  for (const [problem, list] of turns) {
    turns.delete(problem);
    const next = problem.items?.[list.length];
    if (next === undefined) continue;
    const { item, failures, client, error } = next;
    count += 1;
    bytes += item.length + Buffer.byteLength(client) + Buffer.byteLength(error);
    if (count > ITEMS_MAX.count || bytes > ITEMS_MAX.bytes) break;
    list.push({ name: bytesFrom(item), failures: Math.min(failures, COUNT_MAX), client, error });
    turns.set(problem, list);
  }
  return lists;
}
