/** The entry points of `quorate` and `@quorate/client`. A test checks the manifests against this list. */

export interface EntryPoint {
  /** The key in `exports`. */
  readonly subpath: string;
  /** The built file in the package's dist/, without its extension. */
  readonly module: string;
  /** The module's path in an earlier release. Jest mappers and bundler configs name built files, so the path stays. */
  readonly formerly?: string;
  /** A worker thread's script, which is never loaded with `require`. */
  readonly isWorker?: boolean;
}

/** The entry points of `quorate`. */
export const entryPoints: readonly EntryPoint[] = [
  { subpath: '.', module: 'client/index' },
  { subpath: './cron', module: 'client/cron-index', formerly: 'client/cron/index' },
  { subpath: './fence', module: 'client/integrations/fence/index', formerly: 'client/fence/index' },
  { subpath: './otel', module: 'client/integrations/otel/index', formerly: 'client/otel/index' },
  { subpath: './nestjs', module: 'client/integrations/nestjs/index', formerly: 'client/nestjs/index' },
  { subpath: './fastify', module: 'client/integrations/fastify/index', formerly: 'client/fastify/index' },
  { subpath: './rate-limit', module: 'client/integrations/rate-limit/index' },
  { subpath: './renewer', module: 'client/calls/renewer/renewer', formerly: 'client/worker/renewer', isWorker: true },
  { subpath: './proto/*', module: 'proto/*' },
  { subpath: './server', module: 'server/index' },
  { subpath: './testing', module: 'testing/index' },
];

/** Only `@quorate/client` exports these, for earlier releases of `@quorate/ctl`. */
const internalEntryPoints: readonly EntryPoint[] = [
  { subpath: './internal/saved-text', module: 'client/lib/saved-text' },
  { subpath: './internal/records', module: 'client/recipes/records' },
];

/** The entry points of `@quorate/client`. */
export const clientEntryPoints: readonly EntryPoint[] = [
  ...entryPoints.filter(({ module }) => /^(client|proto)\//.test(module)),
  ...internalEntryPoints,
];

/** Returns the field `exports` of a published package. The order of the conditions matters. */
export function exportsOf(entries: readonly EntryPoint[]): Record<string, object> {
  const conditions = ({ module, isWorker }: EntryPoint): object => ({
    ...(isWorker !== true && {
      'module-sync': `./dist/${module}.js`,
      require: { types: `./dist/cjs/${module}.d.ts`, default: `./dist/cjs/${module}.js` },
    }),
    types: `./dist/${module}.d.ts`,
    default: `./dist/${module}.js`,
  });
  return Object.fromEntries(entries.map((entry) => [entry.subpath, conditions(entry)]));
}

/** Returns the field `typesVersions`, which TypeScript reads instead of `exports` with `moduleResolution: node`. */
export function typesVersionsOf(entries: readonly EntryPoint[]): object {
  const subpaths = entries.filter(({ subpath }) => subpath !== '.');
  return {
    '*': Object.fromEntries(subpaths.map(({ subpath, module }) => [subpath.slice(2), [`dist/${module}.d.ts`]])),
  };
}
