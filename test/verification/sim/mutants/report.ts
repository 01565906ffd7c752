/** Formats the results of mutant runs: one line per mutant, a Markdown table and a summary. */
import type { MutantResult } from './run-mutant.ts';

export function resultLine({ mutant, seeds, found }: MutantResult): string {
  const searched = mutant.test?.file ?? `${seeds} seeds`;
  if (found === undefined) return `NOT FOUND in ${searched}: ${mutant.name}`;
  const { seed, violation } = found;
  const finder = seed === undefined ? 'a test' : `seed ${seed}`;
  return `found by ${finder}: ${mutant.name}: ${violation.checker}: ${violation.message.split('\n')[0]}`;
}

export function resultTable(results: readonly MutantResult[]): string {
  const rows = results.map(({ mutant, seeds, found }) => [
    mutant.name,
    found === undefined ? `none of ${seeds}` : String(seeds),
    found?.violation.checker ?? '',
  ]);
  return markdown([['mutant', 'seeds', 'found by'], ...rows]);
}

/** Returns the summary line. For the median, a mutant that was not caught counts as needing infinitely many seeds. */
export function resultTotals(results: readonly MutantResult[]): string {
  const needed = results.map(({ seeds, found }) => (found === undefined ? Infinity : seeds)).sort((a, b) => a - b);
  const found = needed.filter((seeds) => seeds < Infinity).length;
  const median = needed[Math.floor((needed.length - 1) / 2)] ?? 0;
  return `found ${found} of ${results.length}, median ${median === Infinity ? 'unknown' : median} seeds`;
}

function markdown(rows: readonly (readonly string[])[]): string {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(' | ')} |`;
  const [head = [], ...body] = rows.map(line);
  return [head, `| ${widths.map((width) => '-'.repeat(width)).join(' | ')} |`, ...body].join('\n');
}
