/**
 * A Vitest reporter for the failures that the JSON report omits: unhandled errors, and workers that die during a file.
 * It appends them to the file in QUORATE_CRASH_LOG, which summary.mjs prints.
 */
import { subscribe } from 'node:diagnostics_channel';
import { appendFileSync } from 'node:fs';
import { inspect } from 'node:util';

const log = (text) => appendFileSync(process.env.QUORATE_CRASH_LOG, `${text}\n`);

export default class CrashReporter {
  onInit() {
    subscribe('child_process', ({ process: worker }) => {
      worker.once('exit', (code, signal) => {
        if (!worker.killed && code !== 0) log(`a worker exited with ${signal ?? code}`);
      });
    });
  }

  onTestRunEnd(files, errors) {
    for (const file of files) {
      if (['queued', 'pending'].includes(file.state())) log(`${file.relativeModuleId} did not finish`);
    }
    for (const error of errors)
      log(`unhandled in ${error.VITEST_TEST_PATH ?? 'Vitest'}: ${error.stack ?? inspect(error)}`);
  }
}
