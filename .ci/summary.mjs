/**
 * `node .ci/summary.mjs FOLDER [FAILED-STEP...]` summarizes Vitest's JSON reports. It lists failed, skipped and flaky
 * tests, ends with the line "N passed, N failed", and exits with 1 unless something passed and nothing failed.
 *
 * NAME-again.json holds the second run of the files that failed in NAME.json: it replaces the first run. A
 * failed step counts as one failure unless its report has failures. Each failure is repeated here with the start
 * of its message, because CI systems often keep only the end of a long log.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { resultsIn } from './reports.mjs';

const MESSAGE_LINES_MAX = 12;
const LINE_CHARACTERS_MAX = 400;

const [folder = '', ...failedSteps] = process.argv.slice(2);

function beginning(message) {
  const lines = stripVTControlCharacters(message).split('\n').slice(0, MESSAGE_LINES_MAX);
  return lines.map((line) => `  ${line.slice(0, LINE_CHARACTERS_MAX)}`).join('\n');
}

const named = ({ file, name }) => (name === '' ? file : `${file} > ${name}`);

/** The final result of every test of a run. */
function resultsOf(run) {
  const first = resultsIn(join(folder, `${run}.json`));
  const second = join(folder, `${run}-again.json`);
  if (!existsSync(second)) return first;
  const again = resultsIn(second);
  const repeated = new Set(again.map(({ file }) => file));
  for (const result of first) {
    if (result.status === 'failed' && repeated.has(result.file) && !again.some(isFailureOf(result.file))) {
      console.log(`flaky: ${named(result)}\n${beginning(result.message)}`);
    }
  }
  return [...first.filter(({ file }) => !repeated.has(file)), ...again];
}

const isFailureOf = (file) => (result) => result.file === file && result.status === 'failed';

console.log('\n=== summary');
let passed = 0;
let failed = 0;
const unexplained = new Set(failedSteps);
for (const report of readdirSync(folder).filter((name) => name.endsWith('.json') && !name.endsWith('-again.json'))) {
  const run = report.replace('.json', '');
  const results = resultsOf(run);
  const failures = results.filter(({ status }) => status === 'failed');
  for (const result of failures) console.log(`failed: ${named(result)}\n${beginning(result.message)}`);
  for (const result of results) {
    if (!['passed', 'failed'].includes(result.status)) console.log(`skipped: ${named(result)}`);
  }
  passed += results.filter(({ status }) => status === 'passed').length;
  failed += failures.length;
  const isRepeated = existsSync(join(folder, `${run}-again.json`));
  if (failures.length > 0 || isRepeated) unexplained.delete(run);
  if (failures.length > 0) unexplained.delete(`${run}-again`);
}
for (const step of unexplained) console.log(`failed: step ${step}`);
failed += unexplained.size;

console.log(`${passed} passed, ${failed} failed`);
process.exitCode = passed > 0 && failed === 0 ? 0 : 1;
