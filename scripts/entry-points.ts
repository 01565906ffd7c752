/** The entry points of `quorate` and `@quorate/client`. A test checks both manifests against this list. */

export interface EntryPoint {
  /** The key in `exports`. */
  readonly subpath: string;
  /** The source file, without its extension. */
  readonly module: string;
  /** The module's path in an earlier release. Jest mappers and bundler configs name built files, so the path stays. */
  readonly formerly?: string;
  /** A worker thread's script, which is never loaded with `require`. */
  readonly isWorker?: boolean;
}

/** `quorate` exports all of these, and `@quorate/client` those in client/. */
export const entryPoints: readonly EntryPoint[] = [
  { subpath: '.', module: 'client/index' },
  { subpath: './cron', module: 'client/cron-index', formerly: 'client/cron/index' },
  { subpath: './fence', module: 'client/integrations/fence/index', formerly: 'client/fence/index' },
  { subpath: './otel', module: 'client/integrations/otel/index', formerly: 'client/otel/index' },
  { subpath: './nestjs', module: 'client/integrations/nestjs/index', formerly: 'client/nestjs/index' },
  { subpath: './fastify', module: 'client/integrations/fastify/index', formerly: 'client/fastify/index' },
  { subpath: './rate-limit', module: 'client/integrations/rate-limit/index' },
  { subpath: './renewer', module: 'client/calls/renewer/renewer', formerly: 'client/worker/renewer', isWorker: true },
  { subpath: './server', module: 'server/index' },
  { subpath: './testing', module: 'testing/index' },
];

/** Only `@quorate/client` exports these, for `@quorate/ctl`. */
export const internalEntryPoints: readonly EntryPoint[] = [
  { subpath: './internal/saved-text', module: 'client/lib/saved-text' },
  { subpath: './internal/records', module: 'client/recipes/records' },
];
