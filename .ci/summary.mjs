/**
 * `node .ci/summary.mjs FOLDER [FAILED-STEP...]` summarizes Vitest's JSON reports. It lists failed and skipped
 * tests, ends with the line "N passed, N failed", and exits with 1 unless something passed and nothing failed.
 *
 * A failed step counts as one failure unless its report has failures. Each failure is repeated here with the start of
 * its message, because CI systems often keep only the end of a long log.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';

const MESSAGE_LINES_MAX = 12;
const LINE_CHARACTERS_MAX = 400;

const [folder = '', ...failedSteps] = process.argv.slice(2);

function beginning(message) {
  const lines = stripVTControlCharacters(message).split('\n').slice(0, MESSAGE_LINES_MAX);
  return lines.map((line) => `  ${line.slice(0, LINE_CHARACTERS_MAX)}`).join('\n');
}

const named = ({ file, name }) => (name === '' ? file : `${file} > ${name}`);

/**
 * Returns every result of a report as `{ file, name, status, message }`. A file that did not load, or whose hooks failed outside
 * the tests, is one failed result without a name.
 */
function resultsIn(report) {
  return JSON.parse(readFileSync(report, 'utf8')).testResults.flatMap((suite) => {
    const file = relative(process.cwd(), suite.name);
    const results = suite.assertionResults.map(({ fullName, status, failureMessages }) => ({
      file,
      name: fullName,
      status,
      message: failureMessages.join('\n'),
    }));
    const isExplained = suite.status !== 'failed' || results.some(({ status }) => status === 'failed');
    // The JSON report omits the error of a hook inside `describe`.
    const message = suite.message || 'a hook failed; its error is in the output of the step';
    return isExplained ? results : [...results, { file, name: '', status: 'failed', message }];
  });
}

console.log('\n=== summary');
let passed = 0;
let failed = 0;
const messages = [];
const unexplained = new Set(failedSteps);
for (const report of readdirSync(folder).filter((name) => name.endsWith('.json'))) {
  const run = report.replace('.json', '');
  const results = resultsIn(join(folder, report));
  const failures = results.filter(({ status }) => status === 'failed');
  for (const result of failures) messages.push(`failed: ${named(result)}\n${beginning(result.message)}`);
  for (const result of results) {
    if (!['passed', 'failed'].includes(result.status)) console.log(`skipped: ${named(result)}`);
  }
  passed += results.filter(({ status }) => status === 'passed').length;
  failed += failures.length;
  if (failures.length > 0) unexplained.delete(run);
}
for (const message of messages) console.log(message);
const crashes = join(folder, 'crashes.txt');
if (existsSync(crashes)) console.log(beginning(readFileSync(crashes, 'utf8')));
for (const step of unexplained) console.log(`failed: step ${step}`);
failed += unexplained.size;

console.log(`${passed} passed, ${failed} failed`);
process.exitCode = passed > 0 && failed === 0 ? 0 : 1;
