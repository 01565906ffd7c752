/**
 * Applies the same loads to several contenders and reports their ratios. Rounds are short and alternate between the
 * contenders, so that background load affects all alike. Results are compared round by round.
 */
import { type Spread, spreadOf } from '../../integration/e2e/figures.ts';
import type { Contender } from './contender.ts';
import { cpuMicrosOf } from './lineup.ts';
import { aligned } from './report.ts';

export interface Measurement {
  readonly calls: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** CPU time (user and system) of the client process per call, if it is known. */
  readonly clientMicros?: number;
}

/** A load that is connected to one contender. */
export interface Run {
  /** Rejects if any call failed. */
  measure(seconds: number): Promise<Measurement>;
  end(): Promise<void>;
}

export interface Load {
  readonly name: string;
  /** The programs that can run this load. */
  readonly programs: readonly Contender['target']['program'][];
  /** The lowest ratios that are expected, by column title, such as `quorate / etcd`. */
  readonly targets?: Readonly<Record<string, number>> | undefined;
  /** Whether the clients and servers are already warmed up for this load. */
  readonly isWarm?: boolean;
  start(contender: Contender): Promise<Run>;
}

export interface Schedule {
  /** Duration of one round, for each load and contender. */
  readonly seconds: number;
  readonly rounds: number;
}

interface Result {
  readonly contender: Contender;
  readonly rounds: (Measurement & { readonly serverMicros: number })[];
}

/** Enough calls for the JIT compilers to optimize the request path, in the client and in the servers. */
const WARM_UP_CALLS = 20_000;

/** Prints the details of each load when it has finished, and then all ratios as a Markdown table. */
export async function compare(
  contenders: readonly Contender[],
  loads: readonly Load[],
  schedule: Schedule,
): Promise<void> {
  const rows = [];
  for (const load of loads) {
    const able = contenders.filter(({ target }) => load.programs.includes(target.program));
    const results = await measure(able, load, schedule);
    console.log(`\n${detailsOf(load, results)}`);
    rows.push({ load, ratios: ratiosOf(results) });
  }
  const titles = [...new Set(rows.flatMap(({ ratios }) => [...ratios.keys()]))];
  const cells = rows.map(({ load, ratios }) => [load.name, ...titles.map((title) => format(ratios.get(title)))]);
  const table = [['Load', ...titles], ['---', ...titles.map(() => '---')], ...cells];
  if (titles.length > 0) console.log(`\n${table.map((row) => `| ${row.join(' | ')} |`).join('\n')}\n`);
  for (const { load, ratios } of rows) {
    for (const [title, least] of Object.entries(load.targets ?? {})) {
      const ratio = ratios.get(title);
      if (ratio === undefined) continue;
      const verdict = ratio.median >= least ? 'reached' : 'MISSED ';
      console.log(`${verdict}  ${load.name}, ${title}: at least ${least}: ${format(ratio)}`);
    }
  }
}

async function measure(contenders: readonly Contender[], load: Load, schedule: Schedule): Promise<readonly Result[]> {
  const warmUpSecondsMax = load.isWarm ? 0 : 2 * schedule.rounds * schedule.seconds;
  const results: (Result & { readonly run: Run })[] = [];
  for (const contender of contenders) results.push({ contender, run: await load.start(contender), rounds: [] });
  await warmUp(
    results.map(({ run }) => run),
    warmUpSecondsMax,
  );
  for (let round = 0; round < schedule.rounds; round += 1) {
    // A contender can be slowed by the background work of the one before, so reverse the order every round.
    for (const { contender, run, rounds } of round % 2 === 0 ? results : results.toReversed()) {
      const before = await cpuMicrosOf(contender);
      const measured = await run.measure(schedule.seconds);
      rounds.push({ ...measured, serverMicros: ((await cpuMicrosOf(contender)) - before) / measured.calls });
    }
  }
  for (const { contender, run } of results) {
    await contender.assertSameLeader();
    await run.end();
  }
  return results;
}

/** The runs take turns. V8 shrinks the heap of a process that idles for some seconds, which slows its next rounds. */
async function warmUp(runs: readonly Run[], secondsMax: number): Promise<void> {
  const states = runs.map((run) => ({ run, calls: 0 }));
  for (let second = 0; second < secondsMax && states.some(({ calls }) => calls < WARM_UP_CALLS); second += 1) {
    for (const state of states) state.calls += (await state.run.measure(1)).calls;
  }
}

function detailsOf({ name }: Load, results: readonly Result[]): string {
  const rows = results.map(({ contender, rounds }) => {
    const { median, min, max } = spreadOf(rounds.map(({ perSecond }) => perSecond));
    const others = (['p50Ms', 'p99Ms', 'clientMicros', 'serverMicros'] as const).map((field) => {
      const values = rounds.flatMap((round) => round[field] ?? []);
      return values.length === 0 ? '' : spreadOf(values).median.toFixed(field.endsWith('Ms') ? 2 : 0);
    });
    return [contender.name, median.toFixed(0), `${min.toFixed(0)}-${max.toFixed(0)}`, ...others];
  });
  return aligned([[name, 'per second', 'min-max', 'p50 ms', 'p99 ms', 'client us', 'servers us'], ...rows]);
}

/** Returns the per-round throughput ratios of each subject to each other contender, by column title. */
function ratiosOf(results: readonly Result[]): ReadonlyMap<string, Spread> {
  const ratios = new Map<string, Spread>();
  for (const ours of results.filter(({ contender }) => contender.isSubject)) {
    for (const theirs of results.filter(({ contender }) => !contender.isSubject)) {
      const values = ours.rounds.map(({ perSecond }, round) => perSecond / (theirs.rounds[round]?.perSecond ?? NaN));
      ratios.set(`${ours.contender.name} / ${theirs.contender.name}`, spreadOf(values));
    }
  }
  return ratios;
}

function format(ratio: Spread | undefined): string {
  if (ratio === undefined) return '';
  const [median, min, max] = [ratio.median, ratio.min, ratio.max].map((value) => value.toFixed(value < 10 ? 2 : 0));
  return `${median} (${min}-${max})`;
}
