/** Runs `instance-program.ts` as a child process and collects the runs that it reports. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../../harness/cluster.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';
import { compileProgram } from '../../compile-program.ts';

export type Product = 'clusterCron' | 'client.cron';

export interface ReportedRun {
  readonly by: string;
  readonly slot: number;
  readonly token: number;
  readonly startedAt: number;
}

export interface InstanceOptions {
  readonly product: Product;
  readonly name: string;
  readonly rule: string;
  readonly endpoints: readonly string[];
  /** The directory for the process's log file. */
  readonly folder: string;
}

const PROGRAM = join(import.meta.dirname, 'instance-program.ts');
const START_MS = 60_000;

export class InstanceProcess {
  readonly by: string;
  readonly process: RunningProcess;

  private constructor(by: string, process: RunningProcess) {
    this.by = by;
    this.process = process;
  }

  /** Starts the process and resolves once it has created its schedule. */
  static async start(by: string, options: InstanceOptions): Promise<InstanceProcess> {
    const { product, name, rule, endpoints, folder } = options;
    const args = [compileProgram(PROGRAM), product, name, rule, endpoints.join(',')];
    const logFile = join(folder, `${by}.log`);
    const instance = new InstanceProcess(by, await startProcess({ command: process.execPath, args, logFile }));
    await until(`instance ${by} to be ready`, START_MS, async () => instance.#lines.includes('ready') || undefined);
    return instance;
  }

  get runs(): readonly ReportedRun[] {
    return this.#lines
      .filter((line) => line.startsWith('{') && line.endsWith('}'))
      .map((line) => ({ by: this.by, ...(JSON.parse(line) as Omit<ReportedRun, 'by'>) }));
  }

  get #lines(): readonly string[] {
    return readFileSync(this.process.logFile, 'utf8').split('\n');
  }
}

/** Returns the runs of all instances, in the order in which the cluster granted them. */
export function runsOf(instances: readonly InstanceProcess[]): readonly ReportedRun[] {
  return instances.flatMap(({ runs }) => runs).sort((a, b) => a.token - b.token);
}
