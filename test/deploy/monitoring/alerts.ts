/** Extrapolates two scrapes of each member over time, and uses promtool to find out which alerts would fire. */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { parse, stringify } from 'yaml';
import { metricOf, type Scrape } from './scrape.ts';

const run = promisify(execFile);
const STEP_SECONDS = 60;
/** Simulated duration, longer than the `for` clause of any alert. */
const MINUTES = 35;

/** Two scrapes of one member. `scrapes` is undefined if the member is down. */
export interface MemberScrapes {
  readonly name: string;
  readonly scrapes: readonly [Scrape, Scrape] | undefined;
}

interface InputSeries {
  readonly series: string;
  readonly values: string;
}

export interface Expected {
  /** Exactly these alerts must fire within the simulated duration. */
  readonly firing: readonly string[];
  /** Alerts that may or may not fire, depending on the load of the test machine. */
  readonly ignored?: readonly string[];
}

/** Rejects unless exactly the expected alerts fire. */
export async function expectAlerts(
  rules: readonly string[],
  seen: readonly MemberScrapes[],
  { firing, ignored = [] }: Expected,
): Promise<void> {
  const texts = await Promise.all(rules.map((file) => readFile(file, 'utf8')));
  const input = seen.flatMap((member) => seriesOf(member, texts.join()));
  const folder = await mkdtemp(join(tmpdir(), 'quorate-alerts-'));
  try {
    const file = join(folder, 'test.yaml');
    const expr = `group by (alertname) (max_over_time(ALERTS{alertstate="firing",alertname!~"${ignored.join('|')}"}[${MINUTES}m]))`;
    const expected = firing.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 }));
    const test = {
      interval: `${STEP_SECONDS}s`,
      input_series: input,
      promql_expr_test: [{ expr, eval_time: `${MINUTES}m`, exp_samples: expected }],
    };
    await writeFile(file, stringify({ rule_files: rules, evaluation_interval: '1m', tests: [test] }));
    await run('promtool', ['test', 'rules', file], { timeout: 120_000 }).catch((error: Error & { stderr?: string }) => {
      throw new Error(`other alerts than ${firing.join() || 'none'}:\n${error.stderr ?? error.message}`);
    });
  } finally {
    await rm(folder, { recursive: true });
  }
}

function seriesOf({ name, scrapes }: MemberScrapes, rules: string): readonly InputSeries[] {
  const target = `job="quorate-etcd",instance="${name}"`;
  const up = { series: `up{${target}}`, values: `${Number(scrapes !== undefined)}x${MINUTES}` };
  if (scrapes === undefined) return [up];
  const [first, second] = scrapes;
  const isGauge = (series: string): boolean => second.types.get(metricOf(series, second)) === 'gauge';
  // Counters that are still zero affect no alert, and would take most of promtool's time.
  const read = [...second.series].filter(
    ([series, value]) => rules.includes(series.replace(/\{.*$/, '')) && (value !== 0 || isGauge(series)),
  );
  const stretched = read.map(([series, value]): InputSeries => {
    const labelled = series.includes('{') ? series.replace('{', `{${target},`) : `${series}{${target}}`;
    if (second.types.get(metricOf(series, second)) === 'gauge')
      return { series: labelled, values: `${value}x${MINUTES}` };
    const perSecond = (value - (first.series.get(series) ?? 0)) / ((second.at - first.at) / 1000);
    return { series: labelled, values: `${value}+${(perSecond * STEP_SECONDS).toFixed(6)}x${MINUTES}` };
  });
  return [up, ...stretched];
}

interface RuleFile {
  readonly groups: readonly { readonly rules: readonly { readonly alert: string; readonly expr: string }[] }[];
}

/** Returns the PromQL expressions of all rules in a file. */
export async function expressionsIn(file: string): Promise<readonly string[]> {
  const { groups }: RuleFile = parse(await readFile(file, 'utf8'));
  return groups.flatMap(({ rules }) => rules.map(({ expr }) => expr));
}

/** Returns the names of the member metrics that a PromQL expression uses. */
export function metricsIn(expression: string): readonly string[] {
  const names = expression.match(/\b(etcd|grpc_server|process|nodejs|os_fd|quorate)_[a-z0-9_]+/g) ?? [];
  return [...new Set(names)];
}
