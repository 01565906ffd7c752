/**
 * Converts the directory in its first argument. Like a member, it tries again after a full disk. It prints a line of JSON
 * with that failure and the files that it has left, and a last line with the load on the main thread.
 */
import crypto from 'node:crypto';
import { readdirSync, renameSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { asEngineError } from '../../../../server/storage/engine/engine.ts';
import { convert } from './old-directory.ts';

const directory = process.argv[2] ?? '';

// The state's folder gets the same name in each run, so that strace can select its files.
Object.assign(crypto, { randomBytes: (size: number) => Buffer.alloc(size, 1) });
syncBuiltinESMExports();

const cpuMs = (): number => (process.threadCpuUsage().user + process.threadCpuUsage().system) / 1_000;
const load = { longestTurnMs: 0, heapBytes: 0 };
let turnStartMs = cpuMs();
const sampler = setInterval(() => {
  load.longestTurnMs = Math.max(load.longestTurnMs, cpuMs() - turnStartMs);
  load.heapBytes = Math.max(load.heapBytes, process.memoryUsage().heapUsed);
  turnStartMs = cpuMs();
}, 5);

await convert(directory).catch(async (error: unknown) => {
  const { code, message } = asEngineError(error);
  if (code !== 'NO_SPACE') throw error;
  console.log(JSON.stringify({ message, names: readdirSync(directory) }));
  // At the same path, strace would inject its fault again into each new thread.
  const moved = `${directory}.moved`;
  renameSync(directory, moved);
  await convert(moved);
  renameSync(moved, directory);
});
clearInterval(sampler);
console.log(JSON.stringify(load));
