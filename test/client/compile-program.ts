/** Bundles the programs that tests start many times, because loading modules takes most of their startup time. */
import { mkdirSync, renameSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { buildSync } from 'esbuild';
import { checkoutCache } from '../harness/cached-folder.ts';

/** The client locates the script of its renewal thread relative to this module. */
const keeperUrl = new URL('../../client/calls/renewer/worker-keeper.ts', import.meta.url).href;
const compiled = new Set<string>();

/** Bundles a TypeScript program with the client, and returns the path of the bundle. */
export function compileProgram(source: string): string {
  const program = join(checkoutCache, 'programs', `${relative(import.meta.dirname, source)}.mjs`);
  if (compiled.has(program)) return program;
  // Another test process may be starting the same program, so the file is replaced atomically.
  const outfile = `${program}.${process.pid}`;
  mkdirSync(dirname(program), { recursive: true });
  buildSync({
    entryPoints: [source],
    outfile,
    bundle: true,
    external: ['etcd3', 'node-cron', '@opentelemetry/api'],
    define: { 'import.meta.url': JSON.stringify(keeperUrl) },
    // The CommonJS packages in the bundle call `require` for built-in modules.
    banner: { js: "const require = (await import('node:module')).createRequire(import.meta.url);" },
    platform: 'node',
    format: 'esm',
    target: 'node26',
  });
  renameSync(outfile, program);
  compiled.add(program);
  return program;
}
