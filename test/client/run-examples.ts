/** Runs examples from the documentation against the built packages. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { expect, onTestFinished } from 'vitest';
import type { DocBlock } from './doc-blocks.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');
const client = join(root, 'dist/client/index.js');
const server = join(root, 'dist/server/index.js');
const builtModules: Readonly<Record<string, string>> = {
  quorate: client,
  '@quorate/client': client,
  'quorate/server': server,
  'quorate/testing': join(root, 'dist/testing/index.js'),
  'quorate/cron': join(root, 'dist/client/cron-index.js'),
  'quorate/otel': join(root, 'dist/client/integrations/otel/index.js'),
  'quorate/proto/etcd/lease': join(root, 'dist/proto/etcd/lease.js'),
  'quorate/proto/etcd/watch': join(root, 'dist/proto/etcd/watch.js'),
  '@grpc/grpc-js': fileURLToPath(import.meta.resolve('@grpc/grpc-js')),
  zod: fileURLToPath(import.meta.resolve('zod')),
  'node-cron': fileURLToPath(import.meta.resolve('node-cron')),
};

/**
 * Runs the files in its arguments in one process, so that the client is loaded only once. Each example starts when the
 * event loop has drained, so an example that would not exit on its own still causes a timeout.
 */
const runner = `
  import { once } from 'node:events';
  for (const file of process.argv.slice(2)) {
    await import('./' + file);
    await new Promise(setImmediate);
    await once(process, 'beforeExit');
    console.log('finished: ' + file);
  }
`;

/** An embedded member must not take the default ports, which test/repo/docs.long.test.ts uses at the same time. */
const ANY_PORTS = "'listen-client-urls': 'http://127.0.0.1:0', 'listen-peer-urls': 'http://127.0.0.1:0'";

/** Compiles an example to import the built packages and connect to `endpoint`. Returns the name of the file. */
export async function writeExample(folder: string, { name, code }: DocBlock, endpoint: string): Promise<string> {
  const source = code
    .replaceAll(/(?<=from )'((?:quorate|@quorate|@grpc|node-cron|zod)(?:\/[\w-]+)*)'/g, (_, specifier: string) =>
      JSON.stringify(builtModules[specifier]),
    )
    .replaceAll('127.0.0.1:2379', endpoint)
    .replaceAll('createConfig({', `createConfig({ ${ANY_PORTS},`);
  const compiled = await transform(source, { loader: 'ts', target: 'node26', sourcefile: name });
  const file = `${name.replaceAll(/\W/g, '-')}.mjs`;
  await writeFile(join(folder, file), compiled.code);
  return file;
}

/** Runs the examples in order against the member at `endpoint`, and expects all to finish without errors or warnings. */
export async function expectExamplesToRun(blocks: readonly DocBlock[], endpoint: string): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-examples-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  const files = await Promise.all(blocks.map((block) => writeExample(folder, block, endpoint)));
  await writeFile(join(folder, 'runner.mjs'), runner);
  // After a failure, the first file that is missing from the output is the example that failed.
  const { stdout, stderr } = await run(process.execPath, ['runner.mjs', ...files], {
    cwd: folder,
    timeout: 180_000,
  }).catch((error: Error & { stdout: string }) => ({ stdout: error.stdout, stderr: error.message }));
  const finished = [...stdout.matchAll(/^finished: (.+)$/gm)].map(([, file]) => file);
  expect({ finished, stderr }).toEqual({ finished: files, stderr: '' });
}
