import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { benchmarkChart } from '../../scripts/benchmark-chart.ts';

const read = (name: string) => readFileSync(new URL(`../../docs/${name}`, import.meta.url), 'utf8');

it('the benchmark chart in the docs matches the result tables it is generated from (npm run docs:chart)', () => {
  const chart = benchmarkChart(read('benchmarks.md'));
  expect(chart).not.toContain('NaN');
  expect(read('benchmarks.svg')).toBe(chart);
});
