/** Compares the CPU time of `explore` with and without faults at steps, on the corrected services of its tests. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { aligned } from './report.ts';

const root = join(import.meta.dirname, '../../..');
/** The first seeds have the most faults at steps. */
const SEEDS = 20;
const FILES = ['failover-services.cjs', 'reported-services.cjs'].map((name) =>
  join(root, 'test/testing/exploration', name),
);

const PROGRAM = `
  import * as sdk from 'quorate';
  import { explore } from 'quorate/testing';
  const [options, ...files] = JSON.parse(process.argv[1]);
  const services = (await Promise.all(files.map((file) => import(file)))).flatMap((module) => module.default(sdk));
  const cpuMs = {};
  // The first service runs twice, to warm up.
  for (const { name, scenario } of [services[0], ...services]) {
    const before = process.cpuUsage();
    await explore({ seeds: ${SEEDS}, virtualGlobals: true, ...options }, (cluster) => scenario(cluster, true));
    const { user, system } = process.cpuUsage(before);
    cpuMs[name] = (user + system) / 1000 / ${SEEDS};
  }
  console.log(JSON.stringify({ ...cpuMs, all: Object.values(cpuMs).reduce((a, b) => a + b) / services.length }));`;

/** The reference is the checkout `baseline` with its defaults, or else this one with `stepFaults: false`. */
export async function runExploreCost(baseline: string | undefined): Promise<string> {
  const reference = await measure(baseline ?? root, baseline === undefined ? { stepFaults: false } : {});
  const rows = Object.entries(await measure(root, {})).map(([name, ms]) => [
    name,
    ms.toFixed(0),
    (ms / (reference[name] ?? NaN)).toFixed(2),
  ]);
  return aligned([['service', 'CPU ms per seed', '/ reference'], ...rows]);
}

async function measure(cwd: string, options: object): Promise<Record<string, number>> {
  const args = ['--input-type=module', '-e', PROGRAM, JSON.stringify([options, ...FILES])];
  return JSON.parse((await promisify(execFile)(process.execPath, args, { cwd })).stdout);
}
