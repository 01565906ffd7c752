import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execFileSync } from 'node:child_process';
import { describe, expect, it, onTestFinished } from 'vitest';
import { concatenate, forwardingCode, parseModule } from '../../scripts/concatenate.js';

const BUNDLE = 'bundle.js';
const root = join(import.meta.dirname, '../..');

function bundleOf(files: Readonly<Record<string, string>>): string {
  const modules = Object.entries(files).map(([path, code]) => parseModule(path, code));
  return concatenate(BUNDLE, modules, new Map(modules.map(({ path }) => [path, BUNDLE])));
}

const outputOf = (cwd: string, ...args: readonly string[]): string =>
  execFileSync(process.execPath, args, { cwd, encoding: 'utf8' }).trim();

describe('concatenate', () => {
  it('keeps the names of classes that share a name, and the targets of dynamic imports', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-concatenate-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    const index = "export { Queue as List } from './lib/queue.js';\nexport { Queue } from './jobs/queue.js';\n";
    const files = {
      'package.json': '{ "type": "module" }',
      'lazy.js': "export const text = 'lazy';",
      'index.js': forwardingCode(parseModule('index.js', index), BUNDLE),
      [BUNDLE]: bundleOf({
        'lib/queue.js': "export class Queue { static load = () => import('../lazy.js'); }\n",
        'jobs/queue.js': "import { Queue as Base } from '../lib/queue.js';\nexport class Queue extends Base {}\n",
        'index.js': index,
      }),
      'main.js': `import { List, Queue } from './index.js';
        console.log(List.name, Queue.name, new Queue() instanceof List, (await Queue.load()).text);`,
    };
    for (const [file, code] of Object.entries(files)) await writeFile(join(folder, file), code);
    expect(outputOf(folder, 'main.js')).toBe('Queue Queue true lazy');
  });

  it.each(['export let count = 0;', 'export default 1;', "export * from './b.js';", "import fs from 'node:fs';"])(
    'rejects a module with %s',
    (code) => {
      expect(() => parseModule('a.js', `${code}\n`)).toThrow(`a.js cannot be concatenated, because it has: ${code}`);
    },
  );

  it('rejects an import that would hide a global from the other modules', () => {
    const files = { 'a.js': "import { setTimeout } from 'node:timers/promises';\n" };
    expect(() => bundleOf(files)).toThrow('setTimeout would have two meanings');
  });

  it('rejects two imports with the same name', () => {
    const files = { 'a.js': "import { connect } from 'node:net';\n", 'b.js': "import { connect } from 'node:tls';\n" };
    expect(() => bundleOf(files)).toThrow('connect would have two meanings');
  });
});

describe('the built client', () => {
  /** Each file adds to the time until the first lock. */
  const LOADED_FILES_MAX = 80;

  function filesLoadedBy(module: string): readonly string[] {
    const program = `require('./dist/cjs/client/${module}'); JSON.stringify(Object.keys(require.cache))`;
    return JSON.parse(outputOf(root, '--print', program));
  }

  it('has the exports of the sources, with their names', async () => {
    const namesOf = (module: object) => Object.entries(module).map(([key, value]) => `${key} ${value.name}`);
    const built = createRequire(import.meta.url)('../../dist/cjs/client/index.js');
    expect(namesOf(built).toSorted()).toEqual(namesOf(await import('../../client/index.js')).toSorted());
  });

  it(`loads at most ${LOADED_FILES_MAX} files of its package`, () => {
    const own = filesLoadedBy('index.js').filter((file) => file.startsWith(join(root, 'dist')));
    expect(own.length).toBeLessThanOrEqual(LOADED_FILES_MAX);
  });

  it.each(['fence', 'otel'])('loads neither a bundle nor gRPC for the entry point %s', (name) => {
    const files = filesLoadedBy(`integrations/${name}/index.js`);
    expect(files.filter((file) => /-bundle\.js$|grpc-js/.test(file))).toEqual([]);
  });
});
