/** `check load` and `check disk`: benchmarks with a pass or fail verdict. */
import { randomUUID } from 'node:crypto';
import { formatDuration } from '../core/duration.ts';
import { Failure, messageOf } from '../core/failure.ts';
import type { Finding } from '../inspect/doctor/finding.ts';
import { loadFindings, SYNC_MS } from '../inspect/doctor/load.ts';
import { collectClusterView } from '../inspect/doctor/collect.ts';
import type { Output } from '../output/output.ts';
import { oneLine } from '../../common/control-characters.ts';
import { pluralize } from '../output/text.ts';
import type { View } from '../output/view.ts';
import { probeDisk } from '../probe/disk.ts';
import { applyLoad, type Load } from '../probe/load.ts';
import { timesText } from '../probe/times.ts';
import type { Command } from './command.ts';

const loads: Readonly<Record<'s' | 'm' | 'l' | 'xl', Omit<Load, 'ms'>>> = {
  s: { perSecond: 150, writers: 50 },
  m: { perSecond: 1_000, writers: 200 },
  l: { perSecond: 8_000, writers: 500 },
  xl: { perSecond: 15_000, writers: 1_000 },
};
const LOAD_MS = 60_000;
const VALUE = Buffer.alloc(1_024, 'v');
/** Number of distinct keys that the load test writes. */
const KEYS = 10_000;
const LEASE_MS = 30_000;
/** The fraction of the target write rate that the cluster must reach to pass. */
const SHARE_MIN = 0.9;
/** The highest write latency that passes: half of the default election timeout. */
const LONGEST_MS = 500;
const DISK_MS = 10_000;

interface Verdict {
  readonly passed: boolean;
  readonly conclusion: string;
  readonly details: string;
  /** The measurements, for JSON output. */
  readonly measured: object;
  readonly findings?: readonly Finding[];
}

export const load: Command = async ({ opts, output, cluster, signal }) => {
  const name = opts.oneOf('load', ['s', 'm', 'l', 'xl']) ?? 's';
  const asked = { ...loads[name], ms: opts.duration('time', 1_000) ?? LOAD_MS };
  const prefix = `${opts.text('key-prefix') ?? '/quoratectl-check'}/${randomUUID()}/`;
  const target = await cluster();
  const client = await target.client();
  // The keys are attached to a lease, so they are deleted even if this command is killed.
  const lease = await client.lease.grant({ ttl: LEASE_MS });
  const write = (number: number): Promise<unknown> => client.kv.put(`${prefix}${number % KEYS}`, VALUE, { lease });
  // A first write reports errors such as missing permissions at once, instead of after the whole test.
  await write(0);
  const result = await applyLoad(asked, write, signal);
  // Diagnose the members before the test keys are deleted, because the deletion would distort their latencies.
  const findings = loadFindings(await collectClusterView(target, undefined, []));
  const isFastEnough = result.perSecond >= SHARE_MIN * asked.perSecond && result.maxMs <= LONGEST_MS;
  const passed = isFastEnough && result.failed === 0;
  const rate = `${asked.perSecond} writes per second`;
  return verdictView(output, {
    passed,
    conclusion: passed ? `the cluster keeps up with ${rate}` : `the cluster does not keep up with ${rate}`,
    details:
      `${result.perSecond.toFixed(0)} writes per second for ${formatDuration(asked.ms)}, ${result.failed} failed; latency: ` +
      timesText(result),
    measured: { load: name, asked: asked.perSecond, ...result },
    findings,
  });
};

export const disk: Command = async ({ args: [directory = ''], opts, output, signal }) => {
  const result = await probeDisk(directory, opts.duration('time', 1_000) ?? DISK_MS, signal).catch((error: unknown) => {
    signal.throwIfAborted();
    throw new Failure('failed', `cannot write a test file: ${messageOf(error)}`);
  });
  const passed = result.p99Ms <= SYNC_MS;
  return verdictView(output, {
    passed,
    conclusion: passed ? 'this disk is fast enough for a member' : 'this disk is too slow for a member',
    details:
      `${pluralize(result.syncs, 'synced write')}: ${timesText(result)}. ` +
      `A member needs a p99 of at most ${SYNC_MS}ms`,
    measured: result,
  });
};

function verdictView(output: Output, { passed, conclusion, details, measured, findings = [] }: Verdict): View {
  const word = passed ? 'PASSED' : 'FAILED';
  return {
    json: { passed, conclusion, ...measured, findings },
    text: () =>
      [
        `${output.paint(passed ? 'green' : 'red', word)}: ${conclusion}`,
        details,
        ...findings.map(({ level, what }) => `${level}: ${oneLine(what)}`),
      ].join('\n'),
    raw: () => `${word.toLowerCase()}\n`,
    exit: passed ? 'done' : 'failed',
  };
}
