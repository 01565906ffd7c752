/**
 * npm run test:kubernetes -- [--only SCENARIO]...
 *
 * Builds the image, starts a Kubernetes control plane and runs suite.ts beside it. Exits with 0 on success, 1 if a step
 * failed and 2 if the suite cannot run. See README.md in this folder.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { chosenScenarios, RELEASED, VERSION } from './scenario-names.ts';

const root = resolve(import.meta.dirname, '../../..');
const scripts = join(import.meta.dirname, 'cluster');
const cache = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'quorate/test-cluster');
const args = process.argv.slice(2);
const scenarios = chosenScenarios(args);

if (process.getuid?.() !== 0 || process.platform !== 'linux') {
  console.error('the Kubernetes suite needs root on Linux');
  process.exit(2);
}

const work = mkdtempSync(join(tmpdir(), 'quorate-kubernetes-'));
const released = join(work, 'released');
prepare('bash', join(scripts, 'programs.sh'), cache);
buildImage(root, VERSION);
if (scenarios.includes('released')) {
  mkdirSync(released);
  prepare('bash', '-c', 'git archive "$0" | tar -x -C "$1"', RELEASED.commit, released);
  if (!existsSync(join(cache, `images/${RELEASED.version}.tar`))) buildImage(released, RELEASED.version);
}

const suite = [process.execPath, ...process.execArgv, join(import.meta.dirname, 'suite.ts'), ...args];
const { status } = spawnSync('bash', [join(scripts, 'sandbox.sh'), join(scripts, 'control-plane.sh'), ...suite], {
  stdio: 'inherit',
  env: { ...process.env, QUORATE_KUBERNETES_CACHE: cache, QUORATE_KUBERNETES_WORK: work },
});
if (status === 0) rmSync(work, { recursive: true, force: true });
else console.error(`the logs and volumes are in ${work}`);
process.exit(status ?? 1);

function buildImage(context: string, tag: string): void {
  const namespaces = ['--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
  prepare('unshare', ...namespaces, 'bash', join(scripts, 'images.sh'), cache, context, `localhost/quorate:${tag}`);
}

function prepare(program: string, ...words: readonly string[]): void {
  if (spawnSync(program, words, { cwd: root, stdio: ['ignore', 2, 2] }).status === 0) return;
  rmSync(work, { recursive: true, force: true });
  process.exit(2);
}
