import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const SCRIPT = `
  import { once } from 'node:events';
  import { Worker } from 'node:worker_threads';
  import { startWorker } from './server/host/start-worker.ts';
  const probe = '%IsConcurrentRecompilationSupported()';
  const script = 'require("node:worker_threads").parentPort.postMessage(' + probe + ')';
  const [options, resultOf] = [{ eval: true, execArgv: [] }, async (worker) => (await once(worker, 'message'))[0]];
  const workers = [startWorker(script, options), startWorker(script, options)];
  const [main, online] = [eval(probe), workers.map((worker) => once(worker, 'online'))];
  const ours = await Promise.all(workers.map(resultOf));
  await Promise.all(online);
  console.log(JSON.stringify({ main, ours, others: await resultOf(new Worker(script, options)) }));
`;

it("before Node.js 24, V8 background compilation is disabled in Quorate's worker threads, but in no other thread", async () => {
  const args = ['--allow-natives-syntax', '--import', 'tsx', '--input-type=module', '--eval', SCRIPT];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  const isSafe = Number.parseInt(process.versions.node, 10) >= 24;
  expect(JSON.parse(stdout)).toEqual({ main: true, ours: [isSafe, isSafe], others: true });
});
