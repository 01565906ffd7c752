/** Tests the ES modules of the built client, most of which scripts/client-chunks.ts has merged into chunks. */
import { execFileSync } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { build, type BuildOptions } from 'esbuild';
import { describe, expect, it } from 'vitest';
import * as sources from '../../client/index.ts';
import { clientEntryPoints } from '../../scripts/entry-points.ts';

const root = resolve(import.meta.dirname, '../..');
const clientPackage = join(root, 'client/dist/package');
/** Each file adds to the time until the first lock. */
const LOADED_FILES_MAX = 80;
const BUNDLE = { bundle: true, platform: 'node', format: 'esm', write: false, metafile: true } satisfies BuildOptions;

function run(program: string): string {
  return execFileSync(process.execPath, ['--input-type=module'], {
    cwd: root,
    input: program,
    encoding: 'utf8',
  }).trim();
}

/** Returns the files and packages that Node.js loads for a module of the client. */
async function loadedBy(module: string): Promise<readonly string[]> {
  const entry = `dist/client/${module}`;
  const { metafile } = await build({ ...BUNDLE, absWorkingDir: root, entryPoints: [entry], packages: 'external' });
  const loaded = new Set([entry]);
  for (const file of loaded) {
    for (const { kind, path } of metafile.inputs[file]?.imports ?? [])
      if (kind === 'import-statement') loaded.add(path);
  }
  return [...loaded];
}

describe('the built client', () => {
  it('has the exports of the sources', () => {
    const names = run(`console.log(Object.keys(await import('quorate')).join())`);
    expect(names.split(',')).toEqual(Object.keys(sources).toSorted());
  });

  it(`loads at most ${LOADED_FILES_MAX} of its files`, async () => {
    const loaded = await loadedBy('index.js');
    expect(loaded).toContain('@grpc/grpc-js');
    expect(loaded.filter((file) => file.startsWith('dist/')).length).toBeLessThanOrEqual(LOADED_FILES_MAX);
  });

  it.each(['integrations/fence/index.js', 'integrations/otel/index.js', 'cron-index.js'])(
    'does not load gRPC for %s',
    async (module) => {
      expect(await loadedBy(module)).not.toContain('@grpc/grpc-js');
    },
  );

  // A bundler such as webpack writes a further file for each dynamic import, and some images contain only the main file.
  it('imports dynamically only the services of client.admin and optional packages', async () => {
    const entryPoints = clientEntryPoints.map(({ module }) => `dist/${module}.js`);
    const options = { ...BUNDLE, absWorkingDir: root, entryPoints, outdir: 'unused', packages: 'external' } as const;
    const { metafile } = await build(options);
    const imports = Object.values(metafile.inputs).flatMap((input) => input.imports);
    const dynamic = imports.filter(({ kind }) => kind === 'dynamic-import').map(({ path }) => path);
    expect(dynamic.toSorted()).toEqual([
      '@opentelemetry/api',
      'dist/proto/etcd/cluster.js',
      'dist/proto/etcd/maintenance.js',
      'dist/proto/quorate/v1/diagnosis.js',
      'node-cron',
    ]);
  });

  it('has the license of the cron parser that it contains', async () => {
    const files = (await loadedBy('index.js')).filter((file) => file.startsWith('dist/'));
    const texts = await Promise.all(files.map((file) => readFile(join(root, file), 'utf8')));
    expect(texts.join()).toMatch(/The rule parser of node-cron\.\s+## ISC License/);
  });

  // A later import would get the `request` function of a mock library such as nock, which breaks the option `proxy`.
  it('imports node:http at startup', async () => {
    expect(await loadedBy('index.js')).toContain('node:http');
  });

  it('keeps the name of each function and class in a chunk', async () => {
    const chunks = (await loadedBy('index.js')).filter((file) => file.includes('/chunk-'));
    // Each chunk is evaluated with a further line, which prints the names of its renamed functions and classes.
    const program = `
      import { readFileSync } from 'node:fs';
      for (const chunk of ${JSON.stringify(chunks)}) {
        const url = new URL(chunk, import.meta.url);
        const resolve = (path) => (path.startsWith('.') ? new URL(path, url) : import.meta.resolve(path));
        const code = readFileSync(url, 'utf8').replace(/(?<=^import (?:.* from )?')[^']*/gm, resolve);
        const checks = (code.match(/\\b[A-Za-z]\\w*\\$\\d+/g) ?? []).map(
          (id) => 'if (typeof ID === "function") console.log(ID.name);'.replaceAll('ID', () => id));
        await import('data:text/javascript,' + encodeURIComponent(code + '\\n' + checks.join('')));
      }`;
    const names = run(program);
    expect(names).not.toBe('');
    expect(names).not.toContain('$');
  });

  it.each([
    { name: 'quorate', folder: root },
    { name: '@quorate/client', folder: clientPackage },
  ])('has every file and export that a module of $name imports', async ({ folder }) => {
    const files = await readdir(join(folder, 'dist'), { recursive: true });
    const modules = files.filter((file) => /^(client|common|server|ctl|testing)\/.*\.js$/.test(file));
    const contents = modules.map((file) => `import('./dist/${file}');`).join('\n');
    const { errors, warnings } = await build({
      ...BUNDLE,
      stdin: { contents, resolveDir: folder },
      packages: 'external',
    });
    expect([...errors, ...warnings]).toEqual([]);
  });
});

// gRPC is CommonJS, so it fails at the start of an ES module bundle that does not define `require`.
it('an ES module bundle of the helpers of @quorate/client has no gRPC, and runs', async () => {
  const needGrpc = new Set(['Client', 'connect', 'createAdmin', 'createClient', 'GrpcTransport']);
  const helpers = Object.keys(sources)
    .filter((name) => !needGrpc.has(name))
    .join();
  const contents = `import { ${helpers} } from './dist/client/index.js'; console.log([${helpers}].every(Boolean));`;
  const { outputFiles } = await build({ ...BUNDLE, stdin: { contents, resolveDir: clientPackage } });
  const bundle = outputFiles[0]?.text ?? '';
  expect(bundle.includes('node_modules/@grpc/grpc-js')).toBe(false);
  expect(run(bundle)).toBe('true');
});

it.each([
  { module: 'cron-index.js', needGrpc: [] },
  { module: 'integrations/fastify/index.js', needGrpc: ['fastifyQuorate'] },
  { module: 'integrations/fence/index.js', needGrpc: [] },
  { module: 'integrations/nestjs/index.js', needGrpc: ['QuorateModule', 'WithLock'] },
  { module: 'integrations/otel/index.js', needGrpc: [] },
  { module: 'integrations/outbox/index.js', needGrpc: ['relayOutbox'] },
  { module: 'integrations/rate-limit/index.js', needGrpc: [] },
])(
  'a bundle of one export of $module has gRPC only for $needGrpc',
  { tags: 'expensive' },
  async ({ module, needGrpc }) => {
    async function bundleOf(exported: string) {
      const stdin = { contents: `export ${exported} from './dist/client/${module}';`, resolveDir: clientPackage };
      const { metafile } = await build({ ...BUNDLE, stdin, packages: 'external' });
      return Object.values(metafile.outputs)[0] ?? expect.unreachable();
    }
    const { exports } = await bundleOf('*');
    expect(exports).not.toEqual([]);
    const withGrpc: string[] = [];
    for (const name of exports) {
      const { imports } = await bundleOf(`{ ${name} }`);
      if (imports.some(({ path }) => path === '@grpc/grpc-js')) withGrpc.push(name);
    }
    expect(withGrpc).toEqual(needGrpc);
  },
);
