/** Checks the systemd unit with `systemd-analyze`. */
import { execFile, execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, describe, expect, it } from 'vitest';
import { needs } from '../harness/requirements.ts';

const run = promisify(execFile);
const unit = await readFile(resolve(import.meta.dirname, '../../deploy/systemd/quorate.service'), 'utf8');
const scratch = await mkdtemp(join(tmpdir(), 'quorate-unit-'));

afterAll(() => rm(scratch, { recursive: true, force: true }));

function hasSystemd(): boolean {
  try {
    execFileSync('systemd-analyze', ['--version']);
    return true;
  } catch {
    return false;
  }
}

/** Returns the output of `systemd-analyze` for a unit, with ExecStart replaced by a program that exists. */
async function analyze(text: string, ...args: readonly string[]): Promise<string> {
  const file = join(scratch, 'quorate.service');
  await writeFile(file, text.replaceAll('ExecStart=quorate', `ExecStart=${process.execPath}`));
  const { stdout, stderr } = await run('systemd-analyze', [...args, file]);
  return stderr + stdout;
}

describe.runIf(needs('systemd-analyze', hasSystemd()))('the systemd unit', () => {
  it('passes systemd-analyze verify', async () => {
    expect(await analyze(unit, 'verify')).toBe('');
    expect(await analyze(unit.replace('RestartSec', 'RestartSecs'), 'verify')).toContain('RestartSecs');
  });

  it("stays valid with the drop-in for Debian's etcd package", async () => {
    const dropIn = await readFile(resolve(import.meta.dirname, '../../deploy/systemd/debian-etcd.conf'), 'utf8');
    expect(await analyze(unit + dropIn, 'verify')).toBe('');
  });

  it('has an exposure score of at most 2.0 in systemd-analyze security', async () => {
    // The threshold is an exposure score from 0 to 100. A service without sandboxing scores 96.
    const limit = '--threshold=20';
    expect(await analyze(unit, 'security', '--offline=true', limit)).toContain('Overall exposure level');
    const open = unit.replace(/^SystemCallFilter.*$/gm, '').replace('CapabilityBoundingSet=', '');
    await expect(analyze(open, 'security', '--offline=true', limit)).rejects.toThrow('Command failed');
  });
});
