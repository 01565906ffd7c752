/** The entry points of `quorate` and `@quorate/client`. A test checks package.json against this list. */

export interface EntryPoint {
  /** The key in `exports`. */
  readonly subpath: string;
  /** The built file in the package's dist/, without its extension. */
  readonly module: string;
  /** A worker thread's script, which is never loaded with `require`. */
  readonly isWorker?: boolean;
}

/** The entry points of `quorate`. */
export const entryPoints: readonly EntryPoint[] = [
  { subpath: '.', module: 'client/index' },
  { subpath: './cron', module: 'client/cron-index' },
  { subpath: './fence', module: 'client/integrations/fence/index' },
  { subpath: './outbox', module: 'client/integrations/outbox/index' },
  { subpath: './otel', module: 'client/integrations/otel/index' },
  { subpath: './nestjs', module: 'client/integrations/nestjs/index' },
  { subpath: './fastify', module: 'client/integrations/fastify/index' },
  { subpath: './rate-limit', module: 'client/integrations/rate-limit/index' },
  { subpath: './renewer', module: 'client/calls/renewer/renewer', isWorker: true },
  { subpath: './proto/*', module: 'proto/*' },
  { subpath: './server', module: 'server/index' },
  { subpath: './testing', module: 'testing/index' },
];

/** The entry points of `@quorate/client`. */
export const clientEntryPoints: readonly EntryPoint[] = entryPoints.filter(({ module }) =>
  /^(client|proto)\//.test(module),
);

/** The messages of the log, the disk and the peers, which `./proto/*` would otherwise export. */
const INTERNAL_PROTOS = './proto/quorate/internal/*';

/** Returns the field `exports` of a published package. The order of the conditions matters. */
export function exportsOf(entries: readonly EntryPoint[]): Record<string, object | null> {
  const conditions = ({ module, isWorker }: EntryPoint): object => ({
    ...(isWorker !== true && {
      'module-sync': `./dist/${module}.js`,
      require: { types: `./dist/cjs/${module}.d.ts`, default: `./dist/cjs/${module}.js` },
    }),
    types: `./dist/${module}.d.ts`,
    default: `./dist/${module}.js`,
  });
  const exported = Object.fromEntries(entries.map((entry) => [entry.subpath, conditions(entry)]));
  return { ...exported, [INTERNAL_PROTOS]: null };
}

/** Returns the field `typesVersions`, which TypeScript reads instead of `exports` with `moduleResolution: node`. */
export function typesVersionsOf(entries: readonly EntryPoint[]): object {
  const subpaths = entries.filter(({ subpath }) => subpath !== '.');
  return {
    '*': Object.fromEntries(subpaths.map(({ subpath, module }) => [subpath.slice(2), [`dist/${module}.d.ts`]])),
  };
}
