/** Checks that the manual's shell commands need only the installed package, including those that no test can run. */
import { readFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { markdownFiles } from '../client/doc-blocks.ts';

const root = resolve(import.meta.dirname, '../..');
const { files }: { files: readonly string[] } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const SCRIPT_OR_PATH =
  /\bnpm (?:start|run \S+)|(?<![\w-])(?:(?:server|ctl|client|testing)\/(?:dist\/|\S+\.c?ts)|(?:deploy|scripts|examples)\/)[\w./-]*/g;

/** Benchmarks and the image's build need the sources. */
const NEEDS_CHECKOUT: Readonly<Record<string, RegExp>> = {
  'docs/benchmarks.md': /^npm run |^scripts\//,
  'docs/operations/bootstrap.md': /^deploy\/compose\.yaml$/,
  'docs/operations/kubernetes.md': /^deploy\//,
};

function missingFromPackage(script: string): readonly string[] {
  return (script.match(SCRIPT_OR_PATH) ?? []).filter((used) => !files.some((folder) => used.startsWith(`${folder}/`)));
}

it.each(['node ../server/quorate.cts', 'node ctl/main.ts', 'npm start', 'npm run cluster', 'cat deploy/README.md'])(
  'the check of the manual detects that `%s` needs a checkout',
  (script) => {
    expect(missingFromPackage(script)).toHaveLength(1);
  },
);

it('no shell command in the manual uses an npm script or a file that the package lacks', async () => {
  const pages = (await markdownFiles(join(root, 'docs'))).map((file) => relative(root, file));
  const found = pages.flatMap((page) =>
    (readFileSync(join(root, page), 'utf8').match(/```(?:sh|bash|console)\n[\s\S]*?```/g) ?? [])
      .flatMap(missingFromPackage)
      .filter((used) => NEEDS_CHECKOUT[page]?.test(used) !== true)
      .map((used) => `${page}: ${used}`),
  );
  expect(found).toEqual([]);
});
