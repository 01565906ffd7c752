/** Checks the built declaration files for mistakes that `skipLibCheck` hides from an application's compiler. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { type Node, SyntaxKind } from 'typescript/unstable/ast';
import { API, type Project } from 'typescript/unstable/sync';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { withdrawInternals } from '../../../scripts/declarations.js';
import { releasedFile } from './released-data.js';
import { ADVICE } from './type-changes.js';

const root = resolve(import.meta.dirname, '../../..');
const folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-declarations-')));
const sample = join(folder, 'sample.d.ts');

/** Fakes of released programs need these. This list must not grow. */
const RELEASED_ANY = [
  'Assignment.whenHeld',
  'Client.queue.options',
  'CronRun.whenHeld',
  'Election.lead.body',
  'Grant.whenHeld',
  'Lease.whenHeld',
  'Term.whenHeld',
];
const MISTAKES = `
export declare class Sample {
    /** @internal @hidden */
    hidden(options: {
        a: any;
    }): void;
    unresolved: Missing;
    dangling: Sample['hidden'];
    untyped(): Promise<any>;
    /** @internal */
    leaked?: number;
}`;

let api: API;
let project: Project;
let built: string[];
let released: string[];

function declarationsIn(dist: string): string[] {
  return readdirSync(dist, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.d.ts') && !file.startsWith('cjs'))
    .map((file) => join(dist, file));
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
/** A constructor has no name, so it does not count as a member. */
const membersTagged = (tag: string, files: readonly string[]): string[] =>
  find(files, ({ jsDoc }, path) => path.length > 1 && (jsDoc?.some((doc) => doc.getFullText().includes(tag)) ?? false));
const without = (names: readonly string[], known: readonly string[]): string[] =>
  names.filter((name) => !known.includes(name));
const newInternalsIn = (files: readonly string[]): string[] =>
  without(membersTagged('@internal', files), membersTagged('@internal', released));

beforeAll(() => {
  // 0.7.0 has every internal member that may stay published.
  execFileSync('tar', ['-xzf', releasedFile('35c4e74e', 'types.tgz'), '-C', folder]);
  writeFileSync(sample, withdrawInternals(MISTAKES));
  built = declarationsIn(join(root, 'dist'));
  released = declarationsIn(join(folder, 'dist'));
  const typeRoots = [join(root, 'node_modules/@types')];
  const compilerOptions = { strict: true, module: 'nodenext', lib: ['esnext'], types: ['node'], typeRoots };
  const config = join(folder, 'tsconfig.json');
  writeFileSync(config, JSON.stringify({ compilerOptions, files: [...built, ...released, sample] }));
  api = new API({ cwd: folder });
  project = api.updateSnapshot({ openProjects: [config] }).getProject(config) as Project;
});

afterAll(() => {
  api.close();
  rmSync(folder, { recursive: true });
});

describe('the published declarations', () => {
  it('have no unresolved name or other error', () => {
    expect(errorsIn(built), ADVICE).toEqual([]);
    expect(errorsIn([sample])).toEqual([expect.stringContaining("'Missing'"), expect.stringContaining("'hidden'")]);
  });

  it('have no new any', () => {
    expect(anyIn(built), ADVICE).toEqual(RELEASED_ANY);
    expect(anyIn([sample])).toEqual(['Sample.untyped']);
  });

  it('have no new internal member', () => {
    expect(newInternalsIn(built), ADVICE).toEqual([]);
    expect(newInternalsIn([sample])).toEqual(['Sample.leaked']);
  });

  it('deprecate every internal member', () => {
    const internals = membersTagged('@internal', built);
    expect(internals).toContain('Grant.whenLost');
    expect(without(internals, membersTagged('@deprecated', built)), ADVICE).toEqual([]);
  });
});
