/** Mistakes in an edited contexts file. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runCtl } from '../fake-host.ts';

it.each([
  ['show', { current: 'Prod' }, 3, /no context "Prod"/],
  ['ls', { current: 'Prod' }, 0, /"Prod" does not exist/],
  ['use prod', { current: 'Prod' }, 0, /^$/],
  ['show', { curent: 'prod' }, 0, /unknown field "curent"/],
])('quoratectl context %s with %j exits with %i and prints %s', async (command, fields, code, errors) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-contexts-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, 'quorate'));
  const file = JSON.stringify({ version: 1, ...fields, contexts: { prod: {} } });
  writeFileSync(join(folder, 'quorate/contexts.json'), file);
  const outcome = await runCtl(['context', ...command.split(' ')], { environment: { XDG_CONFIG_HOME: folder } });
  expect(outcome).toMatchObject({ code, errors: expect.stringMatching(errors) });
});
