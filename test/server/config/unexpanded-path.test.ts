/** Tests a data directory that a shell was expected to expand. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { restoreConfig } from '../../../server/backup/restore-args.ts';
import { createConfig, loadConfig } from '../../../server/config/config.ts';

const UNEXPANDED = ['~/quorate', '~etcd/data', '$HOME/data', '${STATE_DIRECTORY}'];

it.each(UNEXPANDED)('the data directory %s is refused if it does not exist', (dataDir) => {
  const problem = `${JSON.stringify(dataDir)} begins with "${dataDir[0]}", which is not expanded`;
  expect(() => loadConfig([], { QUORATE_DATA_DIR: dataDir })).toThrow(`QUORATE_DATA_DIR: ${problem}`);
  expect(() => loadConfig(['--data-dir', dataDir], {}, 'restore')).toThrow(`--data-dir: ${problem}`);
  expect(() => createConfig({ 'data-dir': dataDir })).toThrow(`data-dir: ${problem}`);
});

describe.each(UNEXPANDED)('the existing data directory %s', (dataDir) => {
  beforeEach(() => {
    const former = process.cwd();
    const folder = mkdtempSync(join(tmpdir(), 'quorate-unexpanded-'));
    mkdirSync(join(folder, dataDir), { recursive: true });
    process.chdir(folder);
    return () => {
      process.chdir(former);
      rmSync(folder, { recursive: true });
    };
  });
  const warning = expect.stringContaining(`${JSON.stringify(dataDir)} begins with a literal "${dataDir[0]}"`);

  it.each(['QUORATE_DATA_DIR', 'ETCD_DATA_DIR'])('is used as written, with a warning, if %s sets it', (variable) => {
    expect(loadConfig([], { [variable]: dataDir })).toMatchObject({
      config: { dataDir },
      warnings: expect.arrayContaining([warning]),
    });
  });

  it('causes a warning in a restore', () => {
    const printed: string[] = [];
    restoreConfig({ others: ['--data-dir', dataDir] }, { environment: {}, printError: (text) => printed.push(text) });
    expect(printed).toEqual([warning]);
  });

  it('causes a process warning in createConfig', () => {
    const emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => emitWarning.mockRestore());
    expect(createConfig({ 'data-dir': dataDir }).dataDir).toBe(dataDir);
    expect(emitWarning.mock.calls).toEqual([[warning, 'QuorateWarning']]);
  });
});

it.each(['./~/quorate', '/srv/$data', 'data~'])('the data directory %s causes no warning', (dataDir) => {
  expect(loadConfig(['--data-dir', dataDir], {})).toMatchObject({ warnings: [] });
});
