/** Bundles a program with the defaults of esbuild, webpack and Turbopack, in a project that has no `node-cron`. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { useMembers } from '../../harness/etcd.ts';
import { addPackages, installPackage, pack, packClient } from '../../harness/package.ts';
import { freePort } from '../../harness/ports.ts';
import { startProcess } from '../../harness/process.ts';
import { needsNightly } from '../../harness/requirements.ts';
import { NEXT, NEXT_PACKAGES, NO_TELEMETRY, NO_UPGRADE_CHECK, untilPrinted } from './frameworks/programs.ts';

const run = promisify(execFile);
/** The minifier of webpack 5.114.5 generates wrong code for grpc-js. */
const WEBPACK_PACKAGES = ['webpack@5.114.6', 'webpack-cli@8.1.2'];
const RESULT = 'locked scheduled';

const workOf = (name: string, endpoint: string): string => `
  import { connect } from '${name}';
  export async function work() {
    const client = await connect('${endpoint}', { namespace: crypto.randomUUID() });
    const locked = await client.locks.request('bundled', () => 'locked');
    const scheduled = await new Promise((resolve, reject) => {
      client.cron('bundled', { rule: '* * * * * *', timezone: 'UTC' }, () => resolve('scheduled')).catch(reject);
    });
    await client.close();
    return locked + ' ' + scheduled;
  }`;

describe.each([
  { name: 'quorate', packInto: pack },
  { name: '@quorate/client', packInto: packClient },
])('a program with a lock and a schedule of $name', ({ name, packInto }) => {
  const cluster = useMembers('quorate', 1);
  let project = '';
  /** The folder of the bundles. It is outside the project, so that a bundle cannot load an installed package. */
  let output = '';

  async function write(path: string, code: string): Promise<void> {
    await mkdir(dirname(join(project, path)), { recursive: true });
    await writeFile(join(project, path), code);
  }

  async function expectToRun(bundle: string): Promise<void> {
    expect(await run(process.execPath, [bundle])).toEqual({ stdout: `${RESULT}\n`, stderr: '' });
  }

  beforeAll(async () => {
    project = await mkdtemp(join(tmpdir(), 'quorate-bundlers-'));
    output = await mkdtemp(join(tmpdir(), 'quorate-bundles-'));
    await installPackage(await packInto(project), project);
    expect(existsSync(join(project, 'node_modules/node-cron'))).toBe(false);
    await write('work.js', workOf(name, cluster().endpoints[0] ?? ''));
    await write('app.js', "import { work } from './work.js'; work().then(console.log);");
  }, 600_000);
  afterAll(async () => {
    for (const folder of [project, output]) await rm(folder, { recursive: true, force: true });
  });

  it('runs as a bundle of esbuild, which reports no warning', async () => {
    const outfile = join(output, 'esbuild.cjs');
    const { warnings } = await build({
      entryPoints: [join(project, 'app.js')],
      bundle: true,
      platform: 'node',
      outfile,
    });
    expect(warnings).toEqual([]);
    await expectToRun(outfile);
  });

  it.runIf(needsNightly())('runs from the main file of webpack, which reports no warning', async () => {
    await addPackages(WEBPACK_PACKAGES, project);
    const args = ['./app.js', '--target=node', '--mode=production', '--fail-on-warnings'];
    await run(join(project, 'node_modules/.bin/webpack'), args, { cwd: project });
    await copyFile(join(project, 'dist/main.js'), join(output, 'main.js'));
    await expectToRun(join(output, 'main.js'));
  });

  it.runIf(needsNightly())('runs in a route of Next.js, whose Turbopack reports no warning', async () => {
    await addPackages(NEXT_PACKAGES, project);
    await write('next.config.js', `export default { ${NO_UPGRADE_CHECK} };`);
    await write(
      'app/work/route.js',
      "import { work } from '../../work.js'; export const POST = async () => new Response(await work());",
    );
    const { PATH, HOME } = process.env;
    const built = await run(process.execPath, [NEXT, 'build'], { cwd: project, env: { PATH, HOME, ...NO_TELEMETRY } });
    expect(built.stdout).toContain('Turbopack');
    expect(built.stdout + built.stderr).not.toMatch(/warning/i);
    const port = String(await freePort());
    const server = await startProcess({
      command: process.execPath,
      args: [join(project, NEXT), 'start', project, '--hostname', '127.0.0.1', '--port', port],
      logFile: join(project, 'next.log'),
      env: NO_TELEMETRY,
    });
    onTestFinished(async () => {
      await server.stop();
    });
    await untilPrinted(server, /Ready in/);
    const response = await fetch(`http://127.0.0.1:${port}/work`, { method: 'POST' });
    expect(await response.text()).toBe(RESULT);
  });
});
