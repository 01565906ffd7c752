/** Compares the time from the start of a process to its first lock with that of `etcd3`, on packages that npm installed. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Cluster } from '../../harness/cluster.ts';
import { installPackage, pack, packClient } from '../../harness/package.ts';
import { spreadOf } from '../../integration/e2e/figures.ts';
import { aligned, verdict } from './report.ts';

const run = promisify(execFile);
const ETCD3 = 'etcd3@1.1.2';
const RATIO_MAX = 0.9;
/** These rounds fill the page cache, and let the member compile its code. */
const WARM_UP_ROUNDS = 3;
const PROGRAM_TIMEOUT_MS = 60_000;
const LOADERS = ['import', 'require'] as const;
type Loader = (typeof LOADERS)[number];

interface Installation {
  readonly label: string;
  readonly packageName: string;
  /** The folder in which the package is installed. */
  readonly project: string;
  /** Whether the target applies to this package. */
  readonly isSubject: boolean;
}

interface Sample {
  readonly wallMs: number;
  readonly cpuMs: number;
}

interface Series {
  readonly installation: Installation;
  readonly samples: Sample[];
}

/** @param baseline Another built checkout, whose `@quorate/client` is measured too. */
export async function runStartup(rounds: number, baseline: string | undefined): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-startup-'));
  const cluster = await Cluster.start({ program: 'quorate', size: 1 });
  try {
    const { leader } = await cluster.untilSettled();
    const installations = await installAll(folder, baseline);
    const reports = [`one member for all clients; Node.js ${process.versions.node}; medians of ${rounds} rounds`];
    for (const loader of LOADERS)
      reports.push(reportOf(loader, await measure(installations, loader, leader.spec.endpoint, rounds)));
    return reports.join('\n\n');
  } finally {
    await cluster.end();
    await rm(folder, { recursive: true });
  }
}

/** Installs each package into a project of its own. The first is `etcd3`. */
async function installAll(folder: string, baseline: string | undefined): Promise<readonly Installation[]> {
  const packages = [
    { label: 'etcd3', packageName: 'etcd3', source: ETCD3, isSubject: false },
    { label: 'quorate', packageName: 'quorate', source: await pack(folder), isSubject: true },
    { label: '@quorate/client', packageName: '@quorate/client', source: await packClient(folder), isSubject: true },
  ];
  if (baseline !== undefined) {
    const source = await packBaseline(baseline, await mkdtemp(join(folder, 'baseline-')));
    packages.push({ label: 'baseline @quorate/client', packageName: '@quorate/client', source, isSubject: false });
  }
  const installations: Installation[] = [];
  for (const { source, ...described } of packages) {
    const project = await mkdtemp(join(folder, 'project-'));
    await installPackage(source, project);
    installations.push({ ...described, project });
  }
  return installations;
}

async function packBaseline(checkout: string, destination: string): Promise<string> {
  const { stdout } = await run('npm', ['pack', '--silent', join(checkout, 'client/dist/package')], {
    cwd: destination,
  });
  return join(destination, stdout.trim());
}

async function measure(
  installations: readonly Installation[],
  loader: Loader,
  endpoint: string,
  rounds: number,
): Promise<readonly Series[]> {
  const file = loader === 'import' ? 'lock.mjs' : 'lock.cjs';
  for (const { project, packageName } of installations)
    await writeFile(join(project, file), programOf(packageName, loader, endpoint));
  const series: Series[] = installations.map((installation) => ({ installation, samples: [] }));
  for (let round = 0; round < WARM_UP_ROUNDS + rounds; round += 1) {
    for (const { installation, samples } of round % 2 === 0 ? series : series.toReversed()) {
      // The environment is empty, because NODE_EXTRA_CA_CERTS and NODE_OPTIONS change the startup time.
      const options = { cwd: installation.project, env: {}, timeout: PROGRAM_TIMEOUT_MS };
      const { stdout } = await run(process.execPath, [file], options);
      if (round >= WARM_UP_ROUNDS) samples.push(JSON.parse(stdout));
    }
  }
  return series;
}

/** Returns a program that prints a {@link Sample} while it holds its first lock. */
function programOf(packageName: string, loader: Loader, endpoint: string): string {
  const isEtcd3 = packageName === 'etcd3';
  const names = isEtcd3 ? '{ Etcd3 }' : '{ connect }';
  const load =
    loader === 'import' ? `import ${names} from '${packageName}'` : `const ${names} = require('${packageName}')`;
  return `${load};
    function report() {
      const wallMs = performance.now();
      const { user, system } = process.cpuUsage();
      console.log(JSON.stringify({ wallMs, cpuMs: (user + system) / 1000 }));
    }
    async function main() {
      const client = ${isEtcd3 ? `new Etcd3({ hosts: '${endpoint}' })` : `await connect('${endpoint}')`};
      await ${isEtcd3 ? "client.lock('startup').do(report)" : "client.locks.request('startup', report)"};
      await client.close();
    }
    main();`;
}

function reportOf(loader: Loader, series: readonly Series[]): string {
  const etcd3 = series[0]?.samples ?? [];
  const rows = [[loader, 'ms', '/ etcd3', 'CPU ms', '/ etcd3']];
  const verdicts: string[] = [];
  for (const { installation, samples } of series) {
    const ratioOf = (time: keyof Sample) =>
      spreadOf(samples.map((sample, round) => sample[time] / (etcd3[round]?.[time] ?? Number.NaN)));
    const cellsOf = (time: keyof Sample): string[] => {
      const { median, min, max } = ratioOf(time);
      const medianMs = spreadOf(samples.map((sample) => sample[time])).median;
      return [medianMs.toFixed(0), `${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`];
    };
    rows.push([installation.label, ...cellsOf('wallMs'), ...cellsOf('cpuMs')]);
    const target = `${loader} of ${installation.label}: first lock in at most ${RATIO_MAX} of the time of etcd3`;
    if (installation.isSubject) verdicts.push(verdict(ratioOf('wallMs').median <= RATIO_MAX, target));
  }
  return [aligned(rows), ...verdicts].join('\n');
}
