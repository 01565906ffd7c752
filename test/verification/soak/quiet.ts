/**
 * npm run soak:quiet -- [--server PATH]
 *
 * The quiet profile of the soak test; see README.md. Exits with 0 on success, and with 1 at the first finding.
 */
import { dirname, join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createConfig } from '../../../server/config/config.ts';
import { type Cluster, settleTimeoutMs, until, withCluster } from '../../harness/cluster.ts';
import { quorateMain } from '../../harness/etcd.ts';
import { type RunningProcess, startProcess } from '../../harness/process.ts';

const MIB = 1024 * 1024;
const RSS_MIB_MAX = 250;
const EXTERNAL_MIB_MAX = 24;
const ENTRIES_PER_SAMPLE = 2_000;
const SAMPLE_TIMEOUT_MS = 300_000;
const POLL_MS = 500;
const PROBE_ARGS = ['--expose-gc', '--require', join(import.meta.dirname, 'memory-probe.cjs')];

const { snapshotCount, snapshotCatchupEntries } = createConfig();
/** A member trims its log to `snapshotCatchupEntries` whenever it exceeds `snapshotCount`. */
const SECOND_TRIM_INDEX = 2 * snapshotCount - snapshotCatchupEntries;

interface Subject {
  readonly name: string;
  readonly process: RunningProcess;
}

interface Memory {
  readonly name: string;
  readonly rssMib: number;
  readonly externalMib: number;
}

async function measure({ name, process }: Subject): Promise<Memory> {
  const reports = (): readonly string[] => process.logTail(Infinity).match(/(?<=memory probe: )\{.*\}/g) ?? [];
  const earlier = reports().length;
  process.signal('SIGUSR2');
  const report = await until(`the memory of ${name}`, settleTimeoutMs, () => Promise.resolve(reports()[earlier]));
  const { peakRssBytes, externalBytes } = JSON.parse(report) as Record<'peakRssBytes' | 'externalBytes', number>;
  return { name, rssMib: Math.round(peakRssBytes / MIB), externalMib: Math.round(externalBytes / MIB) };
}

function findingsOf({ name, rssMib, externalMib }: Memory): readonly string[] {
  const check = (what: string, mib: number, limit: number): readonly string[] =>
    mib < limit ? [] : [`${name} has ${mib} MiB of ${what}, and must stay below ${limit} MiB`];
  return [...check('RSS', rssMib, RSS_MIB_MAX), ...check('external memory', externalMib, EXTERNAL_MIB_MAX)];
}

/** Waits until every member has applied `index`. Rejects if a process has ended. */
async function untilApplied({ members }: Cluster, subjects: readonly Subject[], index: number): Promise<void> {
  await until(`log entry ${index}`, SAMPLE_TIMEOUT_MS, async () => {
    await delay(POLL_MS);
    const ended = subjects.find(({ process }) => process.exit() !== undefined);
    if (ended !== undefined) throw new Error(`${ended.name} has ended:\n${ended.process.logTail()}`);
    const statuses = await Promise.all(members.map((member) => member.status()));
    return statuses.every((status) => (status?.appliedIndex ?? 0) >= index) || undefined;
  });
}

async function observe(cluster: Cluster): Promise<readonly string[]> {
  const specs = cluster.members.map(({ spec }) => spec);
  const client = await startProcess({
    command: process.execPath,
    args: [...PROBE_ARGS, join(import.meta.dirname, 'quiet-client.mjs'), ...specs.map(({ endpoint }) => endpoint)],
    logFile: join(dirname(specs[0]?.logFile ?? ''), 'client.log'),
  });
  const subjects = [...cluster.members, { name: 'client', process: client }];
  try {
    for (let index = 0; index <= SECOND_TRIM_INDEX;) {
      index += ENTRIES_PER_SAMPLE;
      await untilApplied(cluster, subjects, index);
      const sample = await Promise.all(subjects.map(measure));
      const figures = sample.map(({ name, rssMib, externalMib }) => `${name} ${rssMib}/${externalMib}`);
      console.log(`${index} entries, peak RSS/external MiB: ${figures.join(', ')}`);
      const findings = sample.flatMap(findingsOf);
      if (findings.length > 0) return findings;
    }
    return [];
  } finally {
    await client.stop();
  }
}

const { values } = parseArgs({ options: { server: { type: 'string', default: quorateMain } } });
console.log(`Node.js ${process.version}`);
const main = resolve(values.server);
const findings = await withCluster({ program: 'quorate', main, nodeArgs: PROBE_ARGS }, observe);
for (const finding of findings) console.log(`  FAILED ${finding}`);
process.exitCode = findings.length === 0 ? 0 : 1;
