/** Runs the scripts of the chart's jobs in a temporary folder, with stubs for `quorate` and `quoratectl`. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { needsLinux } from '../harness/requirements.ts';

const scripts = resolve(import.meta.dirname, '../../deploy/helm/quorate/scripts');
const backups = [1, 2, 3].map((day) => `quorate-2020010${day}T030000Z.db`);
const partials = ['quorate-20200104T030000Z.db.part', 'quorate-no-quorum.db.part'];

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-job-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** Runs a script on a volume with old files. `stub` is the shell code of both commands. */
function runJob(script: string, stub: string, ...args: string[]) {
  const [bin, volume] = [temporaryFolder(), temporaryFolder()];
  for (const name of ['quorate', 'quoratectl']) writeFileSync(join(bin, name), `#!/bin/sh\n${stub}`, { mode: 0o755 });
  for (const name of [...backups, ...partials, 'quorate-manual.db']) {
    writeFileSync(join(volume, name), '');
    utimesSync(join(volume, name), 0, 0);
  }
  const env = { PATH: `${bin}${delimiter}${process.env['PATH']}`, KEEP: '2', TIMEOUT_MINUTES: '60' };
  const { status, stdout } = spawnSync('sh', [join(scripts, script), ...args], { cwd: volume, env, encoding: 'utf8' });
  return { status, lines: stdout.trim().split('\n'), files: readdirSync(volume).toSorted() };
}

describe.runIf(needsLinux())('the Job scripts of the Helm chart', () => {
  it('a backup deletes the oldest backups and partial files, and prints the rest oldest first', () => {
    const { status, lines, files } = runJob('backup.sh', 'touch "$3"');
    const kept = [backups[2], expect.stringMatching(/^quorate-\d{8}T\d{6}Z\.db$/)];
    expect(status).toBe(0);
    expect(files).toEqual([...kept, 'quorate-manual.db']);
    expect(lines.slice(-2)).toEqual(kept);
  });

  it('a backup without a quorum is kept under its own name, deletes no backup, and fails the job', () => {
    expect(runJob('backup.sh', '[ "$3" = --allow-stale ] || exit 4; touch "$4"')).toMatchObject({
      status: 4,
      files: [...backups, 'quorate-manual.db', 'quorate-no-quorum.db'],
    });
  });

  it('a quoratectl that cannot refuse a stale backup fails the job, and saves no file', () => {
    expect(runJob('backup.sh', 'case "$*" in *--allow-stale*) exit 2;; esac; touch "$3"')).toMatchObject({
      status: 2,
      files: [...backups, 'quorate-manual.db'],
    });
  });

  it('a backup without a reachable member fails, and reports no saved file', () => {
    expect(runJob('backup.sh', 'echo unreachable; exit 4')).toEqual({
      status: 4,
      lines: ['unreachable', 'unreachable'],
      files: [...backups, 'quorate-manual.db'],
    });
  });

  it('a failed backup deletes no backup', () => {
    expect(runJob('backup.sh', 'exit 3')).toMatchObject({ status: 3, files: [...backups, 'quorate-manual.db'] });
  });

  describe('a backup to a full volume', () => {
    const noSpace = 'ENOSPC: no space left on device, write';
    /** A quoratectl whose volume holds `capacity` backups. `check` is the shell code of `backup check`. */
    const volumeFor = (capacity: number, check = 'true', error = noSpace): string => `
      if [ "$2" = check ]; then ${check}; exit; fi
      if [ "$(ls quorate-2*.db | wc -l)" -lt ${capacity} ]; then touch "$3"; exit; fi
      echo 'quoratectl: cannot write the backup: ${error}' >&2
      exit 1`;

    it.each([noSpace, 'EDQUOT: disk quota exceeded, write', 'Unknown system error -122, write'])(
      'deletes the backups beyond backup.keep and saves again after the error %s',
      (error) => {
        const { status, files } = runJob('backup.sh', volumeFor(3, 'true', error));
        expect(status).toBe(0);
        expect(files).toEqual([backups[2], expect.stringMatching(/^quorate-\d{8}T\d{6}Z\.db$/), 'quorate-manual.db']);
      },
    );

    it('keeps the newest backup.keep backups, and names the remedy, if the space is still too small', () => {
      const { status, lines, files } = runJob('backup.sh', volumeFor(1));
      expect(status).toBe(1);
      expect(files).toEqual([...backups.slice(1), 'quorate-manual.db']);
      expect(lines.at(-1)).toContain('lower backup.keep');
    });

    it('deletes nothing if only a backup beyond backup.keep is intact', () => {
      expect(runJob('backup.sh', volumeFor(3, `[ "$3" = ${backups[0]} ]`))).toMatchObject({
        status: 1,
        files: [...backups, 'quorate-manual.db'],
      });
    });
  });

  it('the restore script runs quorate restore with --replace, to overwrite existing data', () => {
    expect(runJob('restore.sh', 'echo "$@"', 'a.db')).toMatchObject({ status: 0, lines: ['restore a.db --replace'] });
  });

  it('a failed restore exits with the code of quorate restore and lists the available backup files', () => {
    expect(runJob('restore.sh', 'exit 9', 'a.db')).toMatchObject({ status: 9, lines: expect.arrayContaining(backups) });
  });
});
