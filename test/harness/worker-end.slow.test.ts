import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { expect, it } from 'vitest';

const worker = `
  await import('./test/harness/worker-end.ts');
  const { Authority } = await import('./test/harness/certificates.ts');
  console.log(new Authority().folder);
  setInterval(() => undefined, 60_000);
`;

it('a test worker removes its temporary files on SIGTERM', async () => {
  const child = spawn(process.execPath, ['--input-type=module', '--eval', worker]);
  const ended = once(child, 'exit');
  const [line] = (await Promise.race([once(child.stdout, 'data'), ended])) as [Buffer];
  const folder = line.toString().trim();
  expect(existsSync(folder)).toBe(true);
  child.kill();
  await ended;
  expect(existsSync(folder)).toBe(false);
});

it('the setup of each test file installs that handler', () => {
  expect(process.listeners('SIGTERM').map(({ name }) => name)).toContain('endWorker');
});
