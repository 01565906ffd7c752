/** The routes of a probe that consists of named checks: `/PROBE` with `?exclude=` and `?verbose`, and `/PROBE/CHECK`. */
import type { Check } from '../member/health.ts';
import { type Answer, type Routes, text } from './routes.ts';

export interface Probe {
  readonly name: string;
  /** The checks that a request can select or exclude. A result with any other name applies to every request. */
  readonly checks: readonly string[];
  /** etcd's check names, each with the checks that it stands for. */
  readonly aliases: Readonly<Record<string, readonly string[]>>;
}

/** Adds the routes of `probe`. `run` returns the current result of every check. */
export function addCheckRoutes(routes: Routes, probe: Probe, run: () => readonly Check[]): void {
  const names = new Map([...probe.checks.map((name) => [name, [name]] as const), ...Object.entries(probe.aliases)]);
  routes.add(`/${probe.name}`, (query) => {
    const requested = [...new Set(query.getAll('exclude'))];
    const excluded = requested.flatMap((name) => names.get(name) ?? []);
    const results = run().filter(({ name }) => !excluded.includes(name));
    const aliases = query.has('verbose') ? aliasResults(probe, results) : [];
    // An unknown name does not fail the probe: a probe that was written for another version must keep working.
    const warnings = requested
      .filter((name) => !names.has(name))
      .map((name) => `warning: cannot exclude ${JSON.stringify(name)}: no such check\n`);
    const isHealthy = results.every(passes);
    const lines = [...[...results, ...aliases].map(formatCheck), ...warnings];
    return text(isHealthy ? 200 : 503, `${lines.join('')}${probe.name} check ${isHealthy ? 'passed' : 'failed'}\n`);
  });
  for (const [name, parts] of names) {
    routes.add(`/${probe.name}/${name}`, (query) => {
      const results = run();
      const blocker = results.find((result) => !probe.checks.includes(result.name) && !passes(result));
      return singleAnswer(blocker ?? combined(name, parts, results), query.has('verbose'));
    });
  }
}

/** Returns a result for each of etcd's names that stands for at least one of `results`. */
function aliasResults({ aliases }: Probe, results: readonly Check[]): readonly Check[] {
  return Object.entries(aliases)
    .filter(([, parts]) => results.some(({ name }) => parts.includes(name)))
    .map(([name, parts]) => combined(name, parts, results));
}

/** Returns a result called `name` that has the first problem among the checks in `parts`. */
function combined(name: string, parts: readonly string[], results: readonly Check[]): Check {
  return { name, problem: results.find((result) => parts.includes(result.name) && !passes(result))?.problem };
}

/** Formats the response for a single check as etcd does. */
function singleAnswer(result: Check, isVerbose: boolean): Answer {
  return passes(result) ? text(200, `${isVerbose ? formatCheck(result) : ''}ok\n`) : text(503, formatCheck(result));
}

function passes({ problem }: Check): boolean {
  return problem === undefined;
}

function formatCheck({ name, problem, note }: Check): string {
  if (problem !== undefined) return `[-]${name} failed: ${problem}\n`;
  return note === undefined ? `[+]${name} ok\n` : `[+]${name} ok: ${note}\n`;
}
