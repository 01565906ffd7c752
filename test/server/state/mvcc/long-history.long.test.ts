/** A history that does not fit into one V8 array. It needs about 1 GiB, and a failure aborts the process. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { needsNightly } from '../../../harness/requirements.ts';

const VERSIONS = 30_000_000;
const TIMEOUT_MS = 600_000;

it.runIf(needsNightly())(
  'the state machine rebuilds, extends, reads and compacts 30 million versions of one key',
  async () => {
    const node = ['--max-old-space-size=4096'];
    const args = [...node, 'test/server/state/mvcc/long-history-child.ts', String(VERSIONS)];
    const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: TIMEOUT_MS });
    expect(JSON.parse(stdout)).toEqual({ missing: [{ main: VERSIONS, sub: 0 }], removed: VERSIONS, historyBytes: 0 });
  },
  TIMEOUT_MS,
);
