/** Runs promtool unit tests against Quorate's alert rules. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { stringify } from 'yaml';

const run = promisify(execFile);
export const sharedRules = resolve(import.meta.dirname, '../../../deploy/monitoring/quorate-alerts.yaml');

/** Runs one test case in promtool's format. Rejects with promtool's output if the test fails. */
export async function runRuleTest(test: object, rules = sharedRules): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-rules-'));
  try {
    const file = join(folder, 'test.yaml');
    const tests = [{ interval: '1m', ...test }];
    await writeFile(file, stringify({ rule_files: [rules], evaluation_interval: '1m', tests }));
    await run('promtool', ['test', 'rules', file]).catch((error: Error & { stderr?: string }) => {
      throw new Error(error.stderr ?? error.message);
    });
  } finally {
    await rm(folder, { recursive: true });
  }
}
