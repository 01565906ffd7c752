/** Runs one step as a child process and parses its findings. A nonzero exit code without findings is a finding too. */
import { spawn } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { finished } from 'node:stream/promises';
import { stripVTControlCharacters } from 'node:util';
import type { Finding, StepReport, Step } from './steps.ts';

export interface StepResult extends StepReport {
  readonly name: string;
  readonly seconds: number;
}

interface StepContext {
  readonly folder: string;
  /** Base name of the step's log and report files. */
  readonly file: string;
  readonly seed: number;
}

export async function runStep(step: Step, { folder, file, seed }: StepContext): Promise<StepResult> {
  const beganMs = performance.now();
  const log = join(folder, `${file}.log`);
  const report = join(folder, `${file}.json`);
  const args = step.args(report);
  const code = await run(args, log, seed);
  const output = stripVTControlCharacters(await readFile(log, 'utf8'));
  const reading = read(step, output, report);
  const silent: Finding[] =
    code !== 0 && reading.findings.length === 0
      ? [{ what: `${step.name}: exit code ${code}, see ${log}`, repeat: `node ${args.join(' ')}` }]
      : [];
  const seconds = (performance.now() - beganMs) / 1_000;
  return { name: step.name, seconds, summary: reading.summary, findings: [...reading.findings, ...silent] };
}

/** Parses the step's results. The report may be missing after a crash, which the exit code then reveals. */
function read(step: Step, output: string, report: string): StepReport {
  try {
    return step.read(output, report);
  } catch (error) {
    return { findings: [], summary: `no readable report: ${String(error)}` };
  }
}

async function run(args: readonly string[], log: string, seed: number): Promise<number | null> {
  const file = createWriteStream(log);
  const env = { ...process.env, QUORATE_SEED: String(seed) };
  const child = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'pipe'] });
  child.stdout.pipe(file, { end: false });
  child.stderr.pipe(file, { end: false });
  const code = await new Promise<number | null>((resolve) => child.once('close', resolve));
  file.end();
  await finished(file);
  return code;
}
