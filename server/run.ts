/**
 * The lifecycle of the `quorate` process: configuration, start, signals, shutdown and the exit reason. It reaches the
 * process only through HostProcess and never exits, so tests can run it.
 */
import { InvariantError } from '../common/assert.ts';
import { ownVersion } from '../common/platform/package-root.ts';
import { ConfigError, loadConfig, type LoadedConfig, type ServerConfig } from './config/config.ts';
import { usage } from './config/usage.ts';
import type { Environment } from './config/config-sources.ts';
import { etcdDataRefusal } from './bootstrap/etcd-data.ts';
import { FatalError, type ExitReason } from './host/exit-codes.ts';
import { leaveMsMax } from './membership/leave.ts';
import type { Clock, Timer } from './lib/clock.ts';
import type { Logger } from './lib/logger.ts';
import type { LogSettings, ProcessLogger } from './host/pino-logger.ts';
import { refusePermissionModel } from './host/permission-model.ts';
import type { RunningServer } from './host/running-server.ts';

/** Starts a member. Rejects with FatalError if the cause has an exit code of its own. */
export type StartServer = (
  config: ServerConfig,
  deps: { readonly logger: Logger; readonly signal: AbortSignal },
) => Promise<RunningServer>;

export interface HostProcess {
  readonly args: readonly string[];
  readonly environment: Environment;
  readonly clock: Clock;
  /** Whether the process was started in a terminal. If so, SIGHUP stops it. */
  readonly hasTerminal: boolean;
  printOut(text: string): void;
  printError(text: string): void;
  createLogger(settings: LogSettings): ProcessLogger;
  onSignal(listener: (signal: string) => void): void;
  /** Registers a listener for uncaught exceptions and unhandled rejections. */
  onUncaught(listener: (error: unknown) => void): void;
}

/** Time limit of a shutdown. It is below the 10 s after which Docker, by default, follows SIGTERM with SIGKILL. */
export const stopTimeoutMs = 5000;

/** Signals within this time count as one. Under `npm start`, Ctrl-C arrives from the terminal and again from npm. */
const repeatedSignalMs = 200;

/** Recommended libuv pool size. Fsync, DNS and crypto share the pool, and starve each other with the default of 4. */
const threadPoolSizeAdvised = 16;

export async function run(host: HostProcess, start: StartServer): Promise<ExitReason> {
  let loaded: LoadedConfig;
  try {
    loaded = loadConfig(host.args, host.environment);
    if (loaded.action === 'run') checkDataDir(loaded.config.dataDir, host.args);
  } catch (error) {
    if (!(error instanceof ConfigError || error instanceof FatalError)) throw error;
    host.printError(`quorate: ${error.message}\n`);
    return error instanceof FatalError ? error.reason : 'badConfig';
  }
  if (loaded.action !== 'run') {
    host.printOut(loaded.action === 'help' ? usage() : `quorate ${ownVersion()}\n`);
    return 'stopped';
  }
  const logger = host.createLogger(loaded.config);
  for (const warning of loaded.warnings) logger.warn(warning);
  // A leftover ETCD_LOG_* variable must not hide that other leftover variables open a port.
  if (loaded.isLogSetByEtcd) for (const warning of loaded.warnings) host.printError(`quorate: warning: ${warning}\n`);
  adviseThreads(host.environment, logger);
  const reason = await runMember(host, logger, loaded.config, start);
  logger.info('exiting', { reason });
  await logger.close();
  return reason;
}

/**
 * Throws FatalError for a data directory that the member cannot use. startServer checks this too, but here no log file
 * exists yet, and the message can show migration commands with the user's own flags, as plain text instead of JSON.
 */
function checkDataDir(dataDir: string, args: readonly string[]): void {
  if (dataDir === ':memory:') return;
  refusePermissionModel(dataDir);
  const refusal = etcdDataRefusal(dataDir, args);
  if (refusal !== undefined) throw new FatalError('badDataDir', refusal);
}

async function runMember(host: HostProcess, logger: Logger, config: ServerConfig, start: StartServer) {
  const ended = Promise.withResolvers<ExitReason>();
  const stopping = new AbortController();
  const fail = (error: unknown): void => {
    if (exitReasonForError(error) !== 'stopped') logger.error('fatal', { error });
    ended.resolve(exitReasonForError(error));
  };
  host.onUncaught(fail);
  const started = start(config, { logger, signal: stopping.signal });
  const timeoutMs = config.leavesOnScaleDown ? leaveMsMax + stopTimeoutMs : stopTimeoutMs;
  const startTimeout = (): Timer =>
    host.clock.setTimer(() => {
      logger.error('the shutdown timed out: exiting', { timeoutMs });
      ended.resolve('stopForced');
    }, timeoutMs);
  let firstSignalAt: number | undefined;
  host.onSignal((signal) => {
    if (signal === 'SIGHUP' && !host.hasTerminal) {
      // Log rotation tools send SIGHUP to all members at once, which must not stop the cluster.
      logger.warn('ignoring SIGHUP: the log file is not reopened. Rotate it by copying and truncating it', { signal });
      return;
    }
    if (firstSignalAt !== undefined) {
      if (host.clock.now() - firstSignalAt < repeatedSignalMs) return;
      logger.info('received a second signal: exiting immediately', { signal });
      return ended.resolve('stopForced');
    }
    firstSignalAt = host.clock.now();
    logger.info('stopping', { signal });
    stopping.abort();
    const timer = startTimeout();
    const stop = async (server: RunningServer): Promise<void> => {
      // The move has a time limit of its own.
      timer.cancel();
      await server.moveClients?.();
      startTimeout();
      // `done` gives the exit reason, because the member may have failed before the signal.
      await server.stop();
    };
    // Stop the member once it has started. If the start failed, its error has already been reported.
    started.then(stop, () => undefined).catch(fail);
  });
  started.then((server) => server.done).then(ended.resolve, fail);
  return ended.promise;
}

function exitReasonForError(error: unknown): ExitReason {
  if (error instanceof FatalError) return error.reason;
  return error instanceof InvariantError ? 'invariantBroken' : 'unexpected';
}

function adviseThreads(environment: Environment, logger: Logger): void {
  const size = Number(environment['UV_THREADPOOL_SIZE'] ?? 4);
  if (size >= threadPoolSizeAdvised) return;
  logger.info('set UV_THREADPOOL_SIZE: disk syncs share these threads with DNS and crypto', {
    threads: size,
    advised: threadPoolSizeAdvised,
  });
}
