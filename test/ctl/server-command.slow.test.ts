/** How `quoratectl backup restore` locates the `quorate` command. */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { serverCommand } from '../../ctl/commands/server-command.js';

const INSTALLED = 'node_modules/quorate/dist/server/quorate.cjs';
const SIBLING = 'package/dist/server/quorate.cjs';

test.each([
  { expected: 'the script of a global .cmd shim', bin: '.', files: ['quorate.cmd', INSTALLED], script: INSTALLED },
  {
    expected: 'the script of a local .cmd shim',
    bin: 'node_modules/.bin',
    files: ['node_modules/.bin/quorate.cmd', INSTALLED],
    script: INSTALLED,
  },
  {
    expected: 'the script of its own package first',
    bin: '.',
    files: ['quorate.cmd', INSTALLED, SIBLING],
    script: SIBLING,
  },
  { expected: 'the command name without a shim', bin: '.', files: [INSTALLED], script: undefined },
])(
  'quoratectl finds the quorate server executable in each npm installation layout (expected: $expected)',
  async ({ bin, files, script }) => {
    const root = await mkdtemp(join(tmpdir(), 'quorate-server-command-'));
    onTestFinished(() => rm(root, { recursive: true }));
    for (const file of files) {
      await mkdir(dirname(join(root, file)), { recursive: true });
      await writeFile(join(root, file), '');
    }
    await mkdir(join(root, 'package'), { recursive: true });
    await writeFile(join(root, 'package/package.json'), '{ "name": "quorate" }');
    const from = pathToFileURL(join(root, 'package/dist/ctl/commands/server-command.js')).href;
    expect(serverCommand(join(root, bin), from)).toEqual(
      script === undefined ? ['quorate'] : [process.execPath, join(root, script)],
    );
  },
);
