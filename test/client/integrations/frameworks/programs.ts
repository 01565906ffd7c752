/** Reads and compiles the programs of the framework guides, and observes their processes. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { settleTimeoutMs, until } from '../../../harness/cluster.ts';
import type { RunningProcess } from '../../../harness/process.ts';

export const OTHER_GUIDE = 'express-nextjs-esbuild';
export const NEXT_PACKAGES = ['next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1'];
export const NEXT = 'node_modules/next/dist/bin/next';
export const NO_TELEMETRY = { NEXT_TELEMETRY_DISABLED: '1' };
/** Without this setting, `next build` and `next dev` look for security advisories on the internet. */
export const NO_UPGRADE_CHECK = 'experimental: { agentUpgrade: false }';

/** Returns the code blocks of a guide that follow the comment `docs: MARKER`. */
export function blocksOf(guide: string, marker: string): readonly string[] {
  const page = readFileSync(new URL(`../../../../docs/guides/${guide}.md`, import.meta.url), 'utf8');
  const found = page.matchAll(new RegExp(`<!-- docs: ${marker} -->\n\`\`\`\\w+\n(.*?)\`\`\``, 'gs'));
  return [...found].map(([, code = '']) => code);
}

/** Returns the files of the guide's Next.js application by path. The first line of each block names its file. */
export function nextjsFiles(): ReadonlyMap<string, string> {
  return new Map(blocksOf(OTHER_GUIDE, 'nextjs').map((code) => [code.slice('// '.length, code.indexOf('\n')), code]));
}

/** Compiles the TypeScript files of a project with the decorators that NestJS needs. Returns the compiler's errors. */
export async function compile(project: string): Promise<string> {
  const packages = resolve(import.meta.dirname, '../../../../node_modules');
  const compilerOptions = {
    module: 'nodenext',
    target: 'es2023',
    typeRoots: [join(packages, '@types')],
    types: ['node'],
    strict: true,
    skipLibCheck: true,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
  };
  await writeFile(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.ts', '*.cts'] }));
  const compiling = promisify(execFile)(join(packages, '.bin/tsc'), [], { cwd: project });
  const { stdout } = await compiling.catch((error: { stdout: string }) => error);
  return stdout;
}

export const outputOf = ({ logFile }: RunningProcess): string => readFileSync(logFile, 'utf8');

export function untilPrinted(program: RunningProcess, pattern: RegExp): Promise<RegExpExecArray> {
  return until(`${pattern} in ${program.logFile}`, settleTimeoutMs, async () => {
    if (program.exit() !== undefined) throw new Error(`the program has exited:\n${program.logTail()}`);
    return pattern.exec(outputOf(program)) ?? undefined;
  });
}

/** Waits until the readiness probe of the application at `url` succeeds. */
export function untilReady(url: string): Promise<true> {
  return until(`${url}/ready`, settleTimeoutMs, async () => (await fetch(`${url}/ready`)).ok || undefined);
}
