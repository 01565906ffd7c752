/** Reads Vitest's JSON reports. */
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';

/**
 * Returns every result of a report as `{ file, name, status, message }`. A file that did not load, or whose hooks failed outside
 * the tests, is one failed result without a name.
 */
export function resultsIn(report) {
  return JSON.parse(readFileSync(report, 'utf8')).testResults.flatMap((suite) => {
    const file = relative(process.cwd(), suite.name);
    const results = suite.assertionResults.map(({ fullName, status, failureMessages }) => ({
      file,
      name: fullName,
      status,
      message: failureMessages.join('\n'),
    }));
    const isExplained = suite.status !== 'failed' || results.some(({ status }) => status === 'failed');
    return isExplained ? results : [...results, { file, name: '', status: 'failed', message: suite.message }];
  });
}
