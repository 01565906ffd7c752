/**
 * npm run soak -- [--minutes 55]
 *
 * Runs an application against three members with default flags and a 128 MiB heap; see README.md. Exits with 0 on success,
 * 1 for findings and 2 for an invalid command line.
 */
import { execFileSync } from 'node:child_process';
import { cpus } from 'node:os';
import { parseArgs } from 'node:util';
import { aligned } from '../bench/report.ts';
import { type Sample, soak } from './soak.ts';
import { failuresOf, figuresOf, slownessByThird } from './verdict.ts';

const HISTORY_MULTIPLE_MIN = 10;
/** The test kills a worker that holds locks, and this alert exists to report that. */
const PROVOKED_ALERT = 'QuorateGrantsLost';
/** At most eight orders per second. Twice as many saturate two cores, which correctly raises QuorateProcessBusy. */
const LOAD = { checkouts: 2, orderMsMin: 500 } as const;
const GROWTH_MAX = 0.25;
const PROGRESS_SECONDS = 60;

const { values } = parseArgs({ options: { minutes: { type: 'string', default: '55' } } });
const minutes = Number(values.minutes);
if (!(minutes >= 1 && Number.isFinite(minutes))) {
  console.error(`--minutes must be a number of at least 1, not "${values.minutes}"`);
  process.exit(2);
}

// Fail now if promtool is missing, instead of after the run.
execFileSync('promtool', ['--version'], { stdio: 'ignore' });

let printedAt = 0;
function printProgress({ seconds, counts, historyMultiple }: Sample): void {
  if (seconds < printedAt + PROGRESS_SECONDS) return;
  printedAt = seconds;
  console.error(`${seconds.toFixed(0)} s: ${counts['orders']} orders, ${historyMultiple.toFixed(1)} heaps of history`);
}

const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0) / cpus().length;
const start = { idleMs: idleMs(), ms: performance.now() };
const result = await soak({
  heapMib: 128,
  items: 48,
  ...LOAD,
  restarts: 18,
  progress: ({ seconds }) => seconds / 60 / minutes,
  onSample: printProgress,
});
const cpuShare = 1 - (idleMs() - start.idleMs) / (performance.now() - start.ms);
const { counts = {}, historyMultiple = 0 } = result.samples.at(-1) ?? {};
const alerts = await result.metrics.firedAlerts();
const findings = [
  ...failuresOf(result),
  ...alerts.filter((name) => name !== PROVOKED_ALERT).map((name) => `${name} fired`),
];
const rows = figuresOf(result).map(({ name, thirds }) => {
  const ratio = (thirds[2] ?? NaN) / (thirds[1] ?? NaN);
  if (!(ratio - 1 <= GROWTH_MAX)) findings.push(`${name} has not leveled off`);
  return [name, ...thirds.map((figure) => figure.toFixed(2)), ratio.toFixed(2)];
});
rows.push(['divisor of the CPU times', ...slownessByThird(result).map((factor) => factor.toFixed(2)), '']);
if (historyMultiple < HISTORY_MULTIPLE_MIN)
  findings.push(`less than ${HISTORY_MULTIPLE_MIN} heaps of history were written: raise --minutes`);

console.log(aligned([['mean', 'first third', 'middle third', 'last third', 'last/middle'], ...rows]));
console.log(
  Object.entries(counts)
    .map(([name, count]) => `${count} ${name}`)
    .join(', '),
);
console.log(`alerts: ${alerts.join(', ') || 'none'}; the machine was ${(cpuShare * 100).toFixed(0)}% busy`);
for (const finding of findings) console.log(`  FAILED ${finding}`);
console.log(
  `${historyMultiple.toFixed(1)} heaps of history, ${result.restarts.length} restarts, ${findings.length} findings`,
);
process.exitCode = findings.length === 0 ? 0 : 1;
