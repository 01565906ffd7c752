/** The commands that `npm run test:nightly` runs, each with a parser for its output. */
import { readFileSync } from 'node:fs';

export interface Finding {
  readonly what: string;
  /** The command that reproduces the finding. */
  readonly repeat: string;
}

export interface Step {
  readonly name: string;
  /** Returns the arguments for Node.js, run from the repository root. `report` is the path for a JSON report. */
  readonly args: (report: string) => readonly string[];
  /** Extracts the findings and a short summary from the step's output and report. */
  readonly read: (output: string, report: string) => StepReport;
}

export interface StepReport {
  readonly findings: readonly Finding[];
  readonly summary: string;
}

export function simulatorStep(seed: number, minutes: number): Step {
  return {
    name: `seeds of all profiles from the offset ${seed}`,
    args: () => [
      ...['test/verification/sim/main.ts', '--seeds', '1000000', '--offset', String(seed)],
      ...['--minutes', String(Math.max(1, Math.round(minutes)))],
    ],
    read: (output) => ({
      findings: [...output.matchAll(/^(seed \d+ FAILED .*)(?:\n {2}again: (.*))?$/gm)].map(
        ([, what = '', repeat = 'the same command']) => ({ what, repeat }),
      ),
      summary: /^\d+ seeds, \d+ violations.*$/m.exec(output)?.[0] ?? 'did not end',
    }),
  };
}

export function programsStep(seed: number, minutes: number, family?: 'findings' | 'shared-locks' | 'recovery'): Step {
  const flags = family === undefined ? [] : [`--${family}`];
  return {
    name: `generated programs from the seed ${seed}`,
    args: () => [
      ...['test/verification/programs/main.ts', '--seeds', '1000000', '--first', String(seed)],
      ...['--minutes', String(Math.max(1, Math.round(minutes))), ...flags],
    ],
    read: (output) => ({
      findings: [...output.matchAll(/^seed (\d+) FAILED .*$/gm)].map(([what, failed]) => ({
        what,
        repeat: [`npm run programs -- --first ${failed} --seeds 1 --shrink`, ...flags].join(' '),
      })),
      summary: /^\d+ seeds, \d+ failed.*$/m.exec(output)?.[0] ?? 'did not end',
    }),
  };
}

/** Returns a step that tests these mutants, first with the seed that last caught each, then with other seeds. */
export function mutantStep(names: readonly string[]): Step {
  const flags = ['--known', '--seeds', '200'];
  return {
    name: names.join(', '),
    args: () => ['test/verification/sim/mutants/main.ts', ...flags, ...names.flatMap((name) => ['--only', name])],
    read: (output) => {
      const rows = output.split('\n').filter((line) => line.startsWith('| '));
      const missed = names.filter((name) => rows.some((row) => row.includes(name) && row.includes('none of')));
      return {
        findings: missed.map((name) => ({
          what: `the simulator misses the mutant "${name}"`,
          repeat: `npm run sim:mutants -- ${flags.join(' ')} --only "${name}"`,
        })),
        summary: `${names.length - missed.length} of ${names.length} found`,
      };
    },
  };
}

type Project = 'unit' | 'slow' | 'long' | 'grpc-js';

/** Returns a step that runs test files with a new seed, at their larger exploratory sizes. */
export function testStep(seed: number, project: Project | readonly Project[], files: readonly string[]): Step {
  const projects = [project].flat();
  const flags = projects.flatMap((name) => ['--project', name]);
  return {
    name: files.length === 0 ? `all ${projects.join(' and ')} tests` : files.join(', '),
    args: (report) => [
      ...['node_modules/vitest/vitest.mjs', 'run', ...flags, ...files],
      ...['--reporter=default', '--reporter=json', `--outputFile.json=${report}`],
    ],
    read: (_, report) => readTests(`QUORATE_NIGHTLY=1 QUORATE_SEED=${seed} npx vitest run ${flags.join(' ')}`, report),
  };
}

interface TestReport {
  readonly numPassedTests: number;
  readonly testResults: readonly {
    readonly name: string;
    readonly status: string;
    readonly message: string;
    readonly assertionResults: readonly {
      readonly fullName: string;
      readonly status: string;
      readonly failureMessages: readonly string[];
    }[];
  }[];
}

function readTests(command: string, report: string): StepReport {
  const { numPassedTests, testResults }: TestReport = JSON.parse(readFileSync(report, 'utf8'));
  const findings = testResults.flatMap(({ name, status, message, assertionResults }) => {
    const file = name.slice(process.cwd().length + 1);
    const repeat = `${command} ${file}`;
    const failed = assertionResults.filter((result) => result.status === 'failed');
    if (status === 'failed' && failed.length === 0) return [{ what: `${file}: ${firstLine(message)}`, repeat }];
    return failed.map(({ fullName, failureMessages }) => ({
      what: `${file} > ${fullName}: ${firstLine(failureMessages.join('\n'))}`,
      repeat,
    }));
  });
  return { findings, summary: `${numPassedTests} tests passed` };
}

export function drillStep(name: string): Step {
  const repeat = `npm run test:pod-failures -- --only ${name}`;
  return {
    name: `drill ${name}`,
    args: () => ['test/verification/drills/main.ts', '--only', name],
    read: (output) => ({
      findings: failuresIn(output, repeat),
      summary: /^ +(longest time without a successful write: .*? s);/m.exec(output)?.[1] ?? 'did not end',
    }),
  };
}

export function soakStep(minutes: number): Step {
  const flags = ['--minutes', String(minutes)];
  return {
    name: `soak of ${minutes} minutes`,
    args: () => ['test/verification/soak/main.ts', ...flags],
    read: (output) => ({
      findings: failuresIn(output, `npm run soak -- ${flags.join(' ')}`),
      summary: /^\S+ heaps of history, .*$/m.exec(output)?.[0] ?? 'did not end',
    }),
  };
}

export function quietSoakStep(): Step {
  return {
    name: 'quiet soak',
    args: () => ['test/verification/soak/quiet.ts'],
    read: (output) => ({
      findings: failuresIn(output, 'npm run soak:quiet'),
      summary: output.match(/^\d+ entries, .*$/gm)?.at(-1) ?? 'did not end',
    }),
  };
}

function failuresIn(output: string, repeat: string): readonly Finding[] {
  return [...output.matchAll(/^ +FAILED (.*)$/gm)].map(([, what = '']) => ({ what, repeat }));
}

export function kubernetesStep(): Step {
  const repeat = 'npm run test:kubernetes';
  return {
    name: 'real Kubernetes',
    args: () => ['test/verification/kubernetes/main.ts'],
    read: (output) => ({
      findings: failuresIn(output, repeat),
      summary: /^\d+ steps passed, \d+ failed$/m.exec(output)?.[0] ?? 'did not end',
    }),
  };
}

/** Returns a step that runs a benchmark, and reports each ratio to etcd that misses its target. */
export function benchStep(what: string, rounds: string, flags: readonly string[] = []): Step {
  return {
    name: `bench ${what}`,
    args: () => ['test/verification/bench/main.ts', what, '--rounds', rounds, ...flags],
    read: (output) => ({
      findings: verdictsIn(output, 'MISSED').map((missed) => ({
        what: `bench ${what}: ${missed}`,
        repeat: ['npm run bench --', what, ...flags].join(' '),
      })),
      summary: `${verdictsIn(output, 'reached').length} figures reached`,
    }),
  };
}

/** Returns the figures whose final verdict is `verdict`. A benchmark prints a new report after each phase. */
function verdictsIn(output: string, verdict: 'MISSED' | 'reached'): readonly string[] {
  const last = new Map<string, string>();
  for (const [, word = '', text = ''] of output.matchAll(/^(MISSED|reached) +(.*)$/gm)) {
    last.set(text.slice(0, text.indexOf(':')), `${word} ${text}`);
  }
  return [...last.values()].filter((line) => line.startsWith(verdict)).map((line) => line.slice(verdict.length + 1));
}

function firstLine(message: string): string {
  return message.split('\n', 1)[0] ?? '';
}
