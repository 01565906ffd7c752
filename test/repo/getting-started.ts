/** Follows docs/getting-started.md step by step in one Bash session, and checks what the page promises. */
import { readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { expect } from 'vitest';
import { freePorts } from '../harness/ports.ts';
import { startShell } from '../harness/shell.ts';

/** Returns the page's worker program and its shell blocks after the installation, with free ports substituted. */
async function readTutorial(): Promise<{ readonly worker: string; readonly scripts: readonly string[] }> {
  let page = await readFile(resolve(import.meta.dirname, '../../docs/getting-started.md'), 'utf8');
  const defaultPorts = ['2379', '2380', '22379', '22380', '32379', '32380'];
  const first = await freePorts(defaultPorts.length);
  page = page
    .replaceAll(/\b\d?23(?:79|80)\b/g, (port) => String(first + defaultPorts.indexOf(port)))
    .replace('--members 3', `--members 3 --port ${first}`);
  const scripts = [...page.matchAll(/(?<!<!-- docs: mentions -->\n)```sh\n([\s\S]*?)```/g)].map(
    ([, script = '']) => script,
  );
  return { worker: /```js\n([\s\S]*?)```/.exec(page)?.[1] ?? '', scripts };
}

/** `project` is a folder in which the package is installed. Where the page says to wait, this function polls the logs. */
export async function followGettingStarted(project: string, env: NodeJS.ProcessEnv): Promise<void> {
  const { worker, scripts } = await readTutorial();
  expect(scripts).toHaveLength(8);
  const [start = '', status = '', startWorker = '', showLock = '', kill = '', check = '', restart = '', cleanUp = ''] =
    scripts;
  const logOf = (name: string): Promise<string> => readFile(join(project, `${name}.log`), 'utf8');
  const workerLines = async (): Promise<readonly string[]> => (await logOf('worker')).split('\n').slice(0, -1);
  const shell = startShell(project, env);
  try {
    await shell.run(start);
    await expect.poll(() => logOf('dev')).toContain('Quorate is ready');
    expect((await shell.run(status)).match(/(?<=^m\d +)\w+/gm)?.toSorted()).toEqual(['follower', 'follower', 'leader']);

    await writeFile(join(project, 'worker.mjs'), worker);
    await shell.run(startWorker);
    await expect.poll(() => logOf('worker')).toMatch(/^step 1, token \d+\n/);
    const token = /token (\d+)/.exec(await logOf('worker'))?.[1];
    const sameToken = new RegExp(`^token: +${token}$`, 'm');
    expect(await shell.run(showLock)).toMatch(sameToken);

    await shell.run(kill);
    // One write may have committed just before the kill, so only the second new line proves the failover.
    const stepsAtKill = (await workerLines()).length;
    await expect.poll(async () => (await workerLines()).length).toBeGreaterThanOrEqual(stepsAtKill + 2);
    const report = await shell.run(check);
    expect(report).toMatch(/^m[23] +leader/m);
    expect(report).not.toMatch(/^m1 +(leader|follower)/m);
    expect(report).toMatch(sameToken);

    await shell.run(restart);
    await expect.poll(() => logOf('m1')).toContain('leader known');
    const lines = await workerLines();
    expect(lines).toEqual(lines.map((_, index) => `step ${index + 1}, token ${token}`));
    await shell.run(cleanUp);
  } finally {
    shell.kill();
  }
}
