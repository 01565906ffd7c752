/** `node .ci/failed-files.mjs REPORT` prints the failed test files, one per line, or nothing if REPORT is missing. */
import { existsSync } from 'node:fs';
import { resultsIn } from './reports.mjs';

const [report = ''] = process.argv.slice(2);
const failed = existsSync(report) ? resultsIn(report).filter(({ status }) => status === 'failed') : [];
for (const file of new Set(failed.map(({ file: name }) => name))) console.log(file);
