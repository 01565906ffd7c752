/** Checks the built declaration files for mistakes that `skipLibCheck` hides from an application's compiler. */
import { mkdtempSync, readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { type Node, SyntaxKind } from 'typescript/unstable/ast';
import { API, type Project } from 'typescript/unstable/sync';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../../..');
const folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-declarations-')));
const sample = join(folder, 'sample.d.ts');

const MISTAKES = `
export declare class Sample {
    unresolved: Missing;
    dangling: Sample['hidden'];
    untyped(): Promise<any>;
}`;

let api: API;
let project: Project;
let built: string[];

function declarationsIn(dist: string): string[] {
  return readdirSync(dist, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.d.ts') && !file.startsWith('cjs'))
    .map((file) => join(dist, file));
}

/** Returns the paths of the matching nodes, such as `Client.queue.options`. */
function find(files: readonly string[], matches: (node: Node) => boolean): string[] {
  const found: string[] = [];
  const visit = (node: Node & { readonly name?: Node }, outer: readonly string[]): void => {
    const path = node.name === undefined ? outer : [...outer, node.name.getText()];
    if (matches(node)) found.push(path.join('.'));
    node.forEachChild((child) => visit(child, path));
  };
  for (const file of files) visit(project.program.getSourceFile(file) as Node, []);
  return found.sort();
}

const errorsIn = (files: readonly string[]): string[] =>
  files.flatMap((file) =>
    [...project.program.getSyntacticDiagnostics(file), ...project.program.getSemanticDiagnostics(file)].map(
      ({ text }) => `${file}: ${text}`,
    ),
  );
const anyIn = (files: readonly string[]): string[] => find(files, ({ kind }) => kind === SyntaxKind.AnyKeyword);

beforeAll(() => {
  writeFileSync(sample, MISTAKES);
  built = declarationsIn(join(root, 'dist'));
  const typeRoots = [join(root, 'node_modules/@types')];
  const compilerOptions = { strict: true, module: 'nodenext', lib: ['esnext'], types: ['node'], typeRoots };
  const config = join(folder, 'tsconfig.json');
  writeFileSync(config, JSON.stringify({ compilerOptions, files: [...built, sample] }));
  api = new API({ cwd: folder });
  project = api.updateSnapshot({ openProjects: [config] }).getProject(config) as Project;
});

afterAll(() => {
  api.close();
  rmSync(folder, { recursive: true });
});

describe('the published declarations', () => {
  it('have no unresolved name or other error', () => {
    expect(errorsIn(built)).toEqual([]);
    expect(errorsIn([sample])).toEqual([expect.stringContaining("'Missing'"), expect.stringContaining("'hidden'")]);
  });

  it('have no any', () => {
    expect(anyIn(built)).toEqual([]);
    expect(anyIn([sample])).toEqual(['Sample.untyped']);
  });
});
