/**
 * Executes the Dockerfile without a container engine. Each stage is a folder, the build context holds exactly the files that the
 * ignore file lets through, and the entry point runs on this Node.js. The base images are not tested.
 */
import { execFile } from 'node:child_process';
import { globSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { basename, delimiter, join, posix, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../client/index.ts';
import { memberArguments, planMembers, untilServing } from '../harness/etcd.ts';
import { linkPackages, npmEnvironment, preferNpmCache } from '../harness/package.ts';
import { startProcess } from '../harness/process.ts';
import { needsLinuxX64 } from '../harness/requirements.ts';
import { isNightly } from '../harness/seed.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');
const scratch = await mkdtemp(join(tmpdir(), 'quorate-image-'));
const dockerfile = await readFile(join(root, 'deploy/docker/Dockerfile'), 'utf8');
const LIBATOMIC = '/usr/lib/x86_64-linux-gnu/libatomic.so.1';

afterAll(() => rm(scratch, { recursive: true, force: true }));

async function copyContext(target: string): Promise<void> {
  const rules = await readFile(join(root, 'deploy/docker/Dockerfile.dockerignore'), 'utf8');
  const ignore = createRequire(import.meta.url)('@balena/dockerignore')({ ignorecase: false }).add(rules);
  const { stdout } = await run('git', ['ls-files', '-z'], { cwd: root });
  for (const file of ignore.filter(stdout.split('\0').filter(Boolean))) await cp(join(root, file), join(target, file));
}

interface Stage {
  readonly folder: string;
  workdir: string;
  readonly env: Record<string, string>;
  entryPoint: string[];
}

/**
 * Executes a RUN instruction. CI installs the development packages itself, and install.long.test.ts does so too.
 * So outside the nightly search, a plain `npm ci` is validated with a dry run, and `prepare` compiles with the checkout's packages.
 */
async function runScript(script: string, cwd: string, PATH: string): Promise<void> {
  const env = { ...npmEnvironment(), ...preferNpmCache, PATH };
  const reusesPackages = !isNightly && script.startsWith('npm ci &&');
  if (reusesPackages) {
    await run('npm', ['ci', '--dry-run', '--ignore-scripts'], { cwd, env });
    await linkPackages(cwd);
  }
  await run('sh', ['-c', reusesPackages ? script.replace('npm ci', 'npm run prepare') : script], { cwd, env });
}

/** Runs the Dockerfile and returns its last stage. Absolute paths are resolved inside the folder of their stage. */
async function build(): Promise<Stage> {
  const stageNamed = (name: string): Stage => ({ folder: join(scratch, name), workdir: '/', env: {}, entryPoint: [] });
  let stage = stageNamed('context');
  await copyContext(stage.folder);
  const inStage = (path: string): string => join(stage.folder, posix.resolve(stage.workdir, path));
  const relocated = (word: string): string => (word.startsWith('/') ? inStage(word) : word);
  for (const line of dockerfile.replaceAll('\\\n', '').match(/^[A-Z]+ .*/gm) ?? []) {
    const [instruction = '', ...words] = line.split(/\s+/);
    const args = words.filter((word) => !word.startsWith('--'));
    if (instruction === 'FROM') {
      stage = stageNamed(args[2] ?? 'image');
      if (args[0] === '$NODE_IMAGE') {
        await cp(process.execPath, inStage('/usr/local/bin/node'));
        await cp(LIBATOMIC, inStage(LIBATOMIC), { dereference: true });
      }
    } else if (instruction === 'WORKDIR') {
      stage.workdir = args[0] ?? '';
      await mkdir(inStage('.'), { recursive: true });
    } else if (instruction === 'COPY') {
      const from = stageNamed(/--from=(\S+)/.exec(line)?.[1] ?? 'context').folder;
      const target = args.pop() ?? '';
      for (const source of args.flatMap((path) => (path.includes('*') ? globSync(`.${path}`, { cwd: from }) : path))) {
        // COPY copies the contents of a folder, not the folder itself.
        const keepsName = target.endsWith('/') && (await stat(join(from, source))).isFile();
        const destination = inStage(keepsName ? target + basename(source) : target);
        await cp(join(from, source), destination, { recursive: true, verbatimSymlinks: true });
      }
    } else if (instruction === 'RUN') {
      const PATH = `${inStage('/usr/local/bin')}${delimiter}${withoutCheckout()}`;
      await runScript(words.map(relocated).join(' '), inStage('.'), PATH);
    } else if (instruction === 'ENV') {
      for (const [name = '', value = ''] of args.map((pair) => pair.split('='))) stage.env[name] = relocated(value);
    } else if (instruction === 'ENTRYPOINT') {
      stage.entryPoint = JSON.parse(words.join(' ')).map(relocated);
    } else {
      expect(['ARG', 'EXPOSE', 'USER', 'LABEL']).toContain(instruction);
    }
  }
  return stage;
}

/** Returns PATH without the checkout's `node_modules/.bin` folders, which npm adds when it runs the tests. */
function withoutCheckout(): string {
  return (process.env['PATH'] ?? '')
    .split(delimiter)
    .filter((folder) => !folder.startsWith(root))
    .join(delimiter);
}

it.runIf(needsLinuxX64())(
  'the container image builds, serves clients, and contains quorate and quoratectl',
  async () => {
    const { folder, env, entryPoint } = await build();
    expect(dockerfile).toContain(`NODE_IMAGE=node:${Number.parseInt(process.versions.node, 10)}-`);
    expect(await readdir(join(folder, 'usr/lib'))).toContain(basename(LIBATOMIC));
    const [program = '', ...args] = entryPoint;
    const [spec] = await planMembers(1, scratch);
    if (spec === undefined) throw new Error('one member was planned');
    const command = join(folder, 'usr/local/bin', program);
    const member = await startProcess({
      command,
      args: [...args, ...memberArguments(spec)],
      logFile: spec.logFile,
      env,
    });
    onTestFinished(async () => {
      await member.stop();
    });
    await untilServing(member, spec.endpoint);
    const client = await connect(spec.endpoint);
    await client.kv.put('greeting', 'hello');
    expect((await client.kv.get('greeting'))?.text()).toBe('hello');
    await client.close();
    const request = { method: 'POST', headers: { 'quorate-console': '1' }, body: '{}' };
    expect(await (await fetch(`http://${spec.endpoint}/console/api/view/keys`, request)).text()).toContain('greeting');
    // The backup runs in a worker thread, which loads its own files.
    // The PATH has only the image's folder, so the commands also find `node` there.
    const inImage = { env: { PATH: join(folder, 'usr/local/bin'), QUORATE_ENDPOINTS: spec.endpoint } };
    const backup = join(scratch, 'backup.db');
    await run('quoratectl', ['backup', 'save', backup, '--timeout', '60s'], inImage);
    const restored = join(scratch, 'restored');
    await run('quorate', ['restore', backup, `--data-dir=${restored}`], inImage);
    expect(await readdir(restored)).toContain('state-db');
  },
);
