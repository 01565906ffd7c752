/** Checks the built declaration files: their exports, and mistakes that `skipLibCheck` hides from an application. */
import { mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { type Node, SyntaxKind } from 'typescript/ast';
import { API, type Project } from 'typescript/sync';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { stripInternals } from '../../scripts/declarations.ts';
import { entryPoints } from '../../scripts/entry-points.ts';

const root = resolve(import.meta.dirname, '../..');
const folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-declarations-')));
const sample = join(folder, 'sample.d.ts');
const misuse = join(folder, 'misuse.mts');

const SAMPLE = `
export declare class Sample {
    /** @internal */
    constructor(deps: Missing);
    /**
     * A summary.
     * @internal
     */
    hidden(options: {
        a: any;
    }): void;
    unresolved: Missing;
    dangling: Sample['hidden'];
    untyped(): Promise<any>;
}
/** @internal */
export interface Sample {
    merged: Missing;
}
`;
const MISUSE = `
import { Client, cmp, type Grant, type Job, type Term } from '${root}/dist/client/index.js';
import * as other from '${root}/dist/cjs/client/index.js';
declare const client: Client;
declare const owners: [Grant, Term, Job<string>, other.Grant];
client.txn().if(cmp('a').exists(), other.cmp('b').exists());
for (const owner of owners) client.txn().require(owner);
// @ts-expect-error
client.txn().if('text');
// @ts-expect-error
client.txn().if({});
// @ts-expect-error
client.txn().require({ assertHeld() {} });
// @ts-expect-error
new Client();
`;

let api: API;
let project: Project;
const built = filesIn(join(root, 'dist'), /^(?!cjs).*\.d\.ts$/);

function filesIn(parent: string, pattern: RegExp): string[] {
  return readdirSync(parent, { recursive: true, encoding: 'utf8' })
    .filter((file) => pattern.test(file))
    .map((file) => join(parent, file));
}

/** Returns the paths of the matching nodes, such as `Client.queue.options`. */
function find(files: readonly string[], matches: (node: Node, path: readonly string[]) => boolean): string[] {
  const found: string[] = [];
  const visit = (node: Node & { readonly name?: Node }, outer: readonly string[]): void => {
    const path = node.name === undefined ? outer : [...outer, node.name.getText()];
    if (matches(node, path)) found.push(path.join('.'));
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

function listExports(): { entry: string; name: string; isValue: boolean }[] {
  const { checker, program } = project;
  return entryPoints
    .filter(({ subpath, isWorker }) => !subpath.includes('*') && !isWorker)
    .flatMap(({ subpath, module }) => {
      const file = join(root, `dist/${module}.d.ts`);
      const code = readFileSync(file.replace(/d\.ts$/, 'js'), 'utf8');
      const symbol = checker.getSymbolAtLocation(program.getSourceFile(file) as Node);
      const names = (symbol === undefined ? [] : checker.getExportsOfModule(symbol)).map(({ name }) => name);
      const entry = `quorate${subpath.slice(1)}`;
      return names.sort().map((name) => ({ entry, name, isValue: hasWord(code.replaceAll(COMMENT, ''), name) }));
    });
}

const COMMENT = /\/\*[\s\S]*?\*\//g;
const hasWord = (text: string, word: string): boolean => new RegExp(`\\b${word}\\b`).test(text);

beforeAll(() => {
  writeFileSync(sample, stripInternals(SAMPLE));
  writeFileSync(misuse, MISUSE);
  const typeRoots = [join(root, 'node_modules/@types')];
  const compilerOptions = { strict: true, module: 'nodenext', lib: ['esnext'], types: ['node'], typeRoots };
  const config = join(folder, 'tsconfig.json');
  writeFileSync(config, JSON.stringify({ compilerOptions, files: [...built, sample, misuse] }));
  api = new API({ cwd: folder });
  project = api.createSnapshot({ openProjects: [config] }).getConfiguredProject(config) as Project;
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

  it('have no internal member', () => {
    const isInternal = ({ jsDoc }: Node): boolean =>
      jsDoc?.some((doc) => doc.getFullText().includes('@internal')) ?? false;
    expect(find(built, isInternal)).toEqual([]);
  });

  it('accept only real conditions and owners, from either copy of the package', () => {
    expect(errorsIn([misuse])).toEqual([]);
  });
});

describe('the exports of the package', () => {
  it('are the listed ones', async () => {
    const lines = listExports().map(({ entry, name }) => `${entry} ${name}\n`);
    await expect(lines.join('')).toMatchFileSnapshot('../testdata/exports.txt');
  });

  it('are in the manual, or are types that a published signature needs', () => {
    const pages = [join(root, 'README.md'), ...filesIn(join(root, 'docs'), /^(?!adr|extending).*\.md$/)];
    const manual = pages.map((page) => readFileSync(page, 'utf8')).join('\n');
    const exported = listExports();
    const isExported = new Set(exported.map(({ name }) => name));
    const needed = new Set<string>();
    const references = new Map<string, string[]>();
    find(built, (node, [owner]) => {
      if (node.kind === SyntaxKind.Identifier && owner !== undefined)
        references.set(owner, [...(references.get(owner) ?? []), node.getText()]);
      return false;
    });
    for (const name of isExported) if (hasWord(manual, name)) needed.add(name);
    const documented = new Set(needed);
    for (const name of needed) for (const used of references.get(name) ?? []) needed.add(used);
    const unexplained = exported.filter(({ name, isValue }) => !(isValue ? documented : needed).has(name));
    expect(unexplained.map(({ entry, name }) => `${entry} ${name}`)).toEqual([]);
  });
});
