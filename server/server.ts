/** The entry point of a member: validates its arguments and hands over to `bootstrap/start.ts`. */
import { startMember, type ServerDependencies } from './bootstrap/start.ts';
import { ConfigError, createConfig, type ServerConfig } from './config/config.ts';
import { checkDependencies, checkExtraNames, checkServerConfig } from './config/embedded-options.ts';
import type { RunningServer } from './host/running-server.ts';
import { type Clock, systemClock } from './lib/clock.ts';

const NO_CLOCK = "clock: only an in-memory member accepts a clock: set dataDir to ':memory:'";

/** Options of a single in-memory member for tests. It writes no files and opens no ports. */
export interface MemoryServer {
  readonly dataDir: ':memory:';
  /** A virtual clock such as `TestClock`. A clock in the second argument overrides it. Default: the system clock. */
  readonly clock?: Clock;
}

/** An in-memory member has no peers, so a short election timeout is safe. */
const MEMORY_OPTIONS = { 'data-dir': ':memory:', 'heartbeat-interval': 20, 'election-timeout': 200 } as const;
/** A test with a virtual clock may skip hours, and every heartbeat in that time costs CPU, so they are less frequent. */
const TEST_TIME_OPTIONS = { ...MEMORY_OPTIONS, 'heartbeat-interval': 200, 'election-timeout': 1_000 } as const;

/**
 * Starts one member in this process and resolves when it accepts requests. A failed start leaves nothing running.
 *
 * @param options The result of `createConfig`, or `{ dataDir: ':memory:' }` for a member whose data ends with it.
 * @throws `ConfigError` if an option is invalid or unknown.
 * @throws `FatalError` if the member cannot start. Its `reason` names the cause.
 * @example
 * ```ts
 * const server = await startServer({ dataDir: ':memory:' });
 * const client = await connect(server);
 * ```
 */
export async function startServer(
  options: ServerConfig | MemoryServer,
  dependencies: ServerDependencies = {},
): Promise<RunningServer> {
  checkDependencies(dependencies);
  const { clock = (isMemoryServer(options) ? options.clock : undefined) ?? systemClock } = dependencies;
  checkDependencies({ clock });
  const config = isMemoryServer(options)
    ? memoryConfig(clock === systemClock ? MEMORY_OPTIONS : TEST_TIME_OPTIONS)
    : options;
  checkServerConfig(config);
  checkExtraNames(options, dependencies);
  if (clock !== systemClock && config.dataDir !== ':memory:') throw new ConfigError([NO_CLOCK]);
  return startMember(config, clock === systemClock ? dependencies : { ...dependencies, clock });
}

function isMemoryServer(options: ServerConfig | MemoryServer): options is MemoryServer {
  return options?.dataDir === ':memory:' && !('memberId' in options);
}

function memoryConfig(options: typeof MEMORY_OPTIONS | typeof TEST_TIME_OPTIONS): ServerConfig {
  return { ...createConfig(options), listenClientUrls: [], listenPeerUrls: [] };
}
