import * as nest from '@nestjs/common';
import type { DynamicModule, FactoryProvider, ModuleMetadata, OnApplicationShutdown, Type } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import type { WithPasswordFile } from '../../api/connect-options.ts';
import { clientFrom, type ClientSource, SOURCE_OPTIONS } from '../client-source.ts';
import { Client } from '../../client.ts';
import { wrongType } from '../../core/argument-types.ts';
import { checkMs, invalid } from '../../core/numbers.ts';
import { checkOptions, type NamesOf } from '../../core/option-names.ts';
import { invalidArgument, QuorateError } from '../../core/quorate-error.ts';
import type { Logger } from '../../lib/logger.ts';
import { QuorateHealthIndicator, QuorateReadinessIndicator } from './health.ts';
import { Jobs } from './jobs.ts';
import { nestLogger } from './logger.ts';

/** Options of {@link QuorateModule.forRoot}. An unknown option fails the startup with INVALID_ARGUMENT. */
export interface QuorateModuleOptions extends ClientSource {
  /**
   * How many ms the shutdown waits for running jobs, and later for the client's pending calls. Default: 5,000, or the
   * longest finite `stopTimeout` for stopping a running callback, as in `client.close`.
   */
  readonly shutdownTimeout?: number;
  /**
   * With `false`, no `@ClusterCron`, `@LeaderOnly` or `@EveryInstance` method runs, as a one-off script needs. The client
   * and `@WithLock` still work. Default: true.
   */
  readonly jobs?: boolean;
}

/** Options of {@link QuorateModule.forRootAsync}. */
export interface QuorateModuleAsyncOptions {
  /** The modules that export the providers in `inject`. */
  readonly imports?: ModuleMetadata['imports'];
  /** The providers that `useFactory` receives as arguments. */
  readonly inject?: FactoryProvider['inject'];
  /** Returns the options of the module. */
  readonly useFactory: (...providers: never[]) => QuorateModuleOptions | Promise<QuorateModuleOptions>;
}

const MODULE_OPTIONS: NamesOf<QuorateModuleOptions> = { ...SOURCE_OPTIONS, shutdownTimeout: true, jobs: true };
const OPTIONS = Symbol('QuorateModuleOptions');

/**
 * A global module that provides the `Client` and the health indicators, and runs the application's
 * `@ClusterCron`, `@LeaderOnly` and `@EveryInstance` methods. Import it once, in the root module.
 *
 * Jobs start after all other `onApplicationBootstrap` hooks, and stop before the first `onModuleDestroy` hook. The
 * client closes after the last `onApplicationShutdown` hook.
 */
export class QuorateModule {
  /**
   * Configures the module. Without `connectInBackground`, the startup fails with UNAVAILABLE if no member responds within
   * `connectTimeout`.
   */
  static forRoot(options: WithPasswordFile<QuorateModuleOptions> = {}): DynamicModule {
    checkOptions('QuorateModule', options, MODULE_OPTIONS);
    return QuorateModule.forRootAsync({ useFactory: () => options });
  }

  /**
   * Like {@link QuorateModule.forRoot}, with options that come from other providers.
   *
   * @example
   * ```ts
   * QuorateModule.forRootAsync({
   *   inject: [ConfigService],
   *   useFactory: (config: ConfigService) => ({ endpoints: config.getOrThrow<string>('COORDINATION_URL') }),
   * });
   * ```
   */
  static forRootAsync(
    options: Omit<QuorateModuleAsyncOptions, 'useFactory'> & {
      readonly useFactory: (
        ...providers: never[]
      ) => WithPasswordFile<QuorateModuleOptions> | Promise<WithPasswordFile<QuorateModuleOptions>>;
    },
  ): DynamicModule {
    // NestJS 11 added this class, and reversed the order of the shutdown hooks.
    if (!('IntrinsicException' in nest)) {
      throw new QuorateError('UNSUPPORTED', { detail: 'QuorateModule needs NestJS 11 or later' });
    }
    checkOptions('QuorateModule.forRootAsync', options, { imports: true, inject: true, useFactory: true });
    if (typeof options?.useFactory !== 'function') throw invalid('useFactory must be a function', options?.useFactory);
    const { imports = [], inject = [], useFactory } = options;
    if (!(Symbol.iterator in Object(imports))) throw wrongType('imports must be an array', imports);
    return {
      module: QuorateModule,
      global: true,
      imports: [...imports, { module: QuorateJobsModule, providers: [jobsProvider] }],
      providers: [
        { provide: OPTIONS, inject, useFactory },
        {
          provide: Connection,
          inject: [OPTIONS, ModulesContainer],
          useFactory(given: WithPasswordFile<QuorateModuleOptions>, modules: ModulesContainer): Connection {
            setHookOrder(modules, QuorateModule, Infinity);
            setHookOrder(modules, QuorateJobsModule, -Infinity);
            return new Connection(given);
          },
        },
        // A test that overrides this provider opens no connection.
        { provide: Client, inject: [Connection], useFactory: (connection: Connection) => connection.open() },
        ...[QuorateHealthIndicator, QuorateReadinessIndicator].map((Indicator) => ({
          provide: Indicator,
          inject: [Client],
          useFactory: (client: Client) => new Indicator(client),
        })),
      ],
      exports: [Client, QuorateHealthIndicator, QuorateReadinessIndicator, Connection],
    };
  }
}

/** Holds the jobs. It is a separate module because its hooks run at the other end of the order than the client's. */
class QuorateJobsModule {}

/** Opens the client, and closes it on shutdown unless the application provided it. */
class Connection implements OnApplicationShutdown {
  readonly logger: Logger;
  readonly shutdownTimeoutMs: number | undefined;
  readonly runsJobs: boolean;
  readonly #source: WithPasswordFile<ClientSource>;
  #own: Client | undefined;

  constructor(options: WithPasswordFile<QuorateModuleOptions>) {
    if (options === undefined) throw invalid('QuorateModule needs an options object', options);
    checkOptions('QuorateModule', options, MODULE_OPTIONS);
    const { shutdownTimeout, jobs = true, ...source } = options;
    if (shutdownTimeout !== undefined) checkMs('shutdownTimeout', shutdownTimeout);
    this.shutdownTimeoutMs = shutdownTimeout;
    this.runsJobs = jobs;
    this.logger = source.logger ?? nestLogger();
    this.#source = source;
  }

  async open(): Promise<Client> {
    const client = await clientFrom('QuorateModule', this.#source, this.logger);
    if (client !== this.#source.client) this.#own = client;
    return client;
  }

  async onApplicationShutdown(): Promise<void> {
    await this.#own?.close({ timeout: this.shutdownTimeoutMs ?? this.#own.defaultCloseTimeout });
  }
}

const jobsProvider: FactoryProvider<Jobs> = {
  provide: Jobs,
  inject: [Client, Connection, ModulesContainer],
  useFactory: (client: Client, { logger, shutdownTimeoutMs, runsJobs }: Connection, modules: ModulesContainer) =>
    new Jobs({ client, modules, logger, shutdownTimeoutMs, runsJobs }),
};

/**
 * Sets a module's position in the order of lifecycle hooks. Nest starts modules by descending `hooksPriority` (NestJS 12)
 * and `distance`, and stops them in reverse. Otherwise the order would depend on how the application arranges its imports.
 */
function setHookOrder(modules: ModulesContainer, type: Type, rank: number): void {
  const found = [...modules.values()].filter(({ metatype }) => metatype === type);
  if (found.length > 1) throw invalidArgument('QuorateModule is global: call forRoot or forRootAsync only once');
  for (const module of found) {
    module.distance = rank;
    // Nest assigns the priorities after it has created the providers, so the setter must ignore that value.
    Object.defineProperty(module, 'hooksPriority', { configurable: true, get: () => rank, set() {} });
  }
}
