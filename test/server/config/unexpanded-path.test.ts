/** Warnings about a data directory that a shell was expected to expand. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { restoreConfig } from '../../../server/backup/restore-args.js';
import { createConfig, loadConfig } from '../../../server/config/config.js';

describe.each(['~/quorate', '~etcd/data', '$HOME/data', '${STATE_DIRECTORY}'])('the data directory %s', (dataDir) => {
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
