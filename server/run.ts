/**
 * The life of the process: configuration, start, signals, stop, and the one reason for which it ends. Touches the
 * process only through HostProcess, and never exits by itself.
 */
import { ConfigError, loadConfig, type LoadedConfig, type ServerConfig } from './config/config.js';
import { usage } from './config/usage.js';
import type { Environment } from './config/config-sources.js';
import { etcdDataRefusal } from './bootstrap/etcd-data.js';
import { FatalError, type ExitReason } from './host/exit-codes.js';
import { leaveMsMax } from './membership/leave.js';
import { InvariantError } from './lib/assert.js';
import type { Clock } from './lib/clock.js';
import { createDeferred } from './lib/deferred.js';
import type { Logger } from './lib/logger.js';
import type { LogLevel, ProcessLogger } from './host/pino-logger.js';
import type { ClientDoor } from './rpc/call/in-process.js';
import type { SessionSource } from './rpc/session/session-port.js';
import { ownVersion } from './host/version.js';

/** A member that serves. */
export interface RunningServer {
  /** With the ports that were really taken. */
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  /** Where health probes are answered. */
  readonly metricsUrls: readonly string[];
  /** What a client of the session stream reaches over gRPC, for a program that embeds the member. */
  readonly sessions: SessionSource;
  /** Every service that clients reach over gRPC, without it: `connect` of @quorate/client takes the whole server. */
  readonly door: ClientDoor;
  /** Settles when the member has ended, asked to or not. Never rejects. */
  readonly done: Promise<ExitReason>;
  /** Lets requests in flight finish, then closes everything. Idempotent. */
  stop(): Promise<void>;
}

/** Rejects with FatalError when the member cannot start for a reason that has a number of its own. */
export type StartServer = (
  config: ServerConfig,
  deps: { readonly logger: Logger; readonly signal: AbortSignal },
) => Promise<RunningServer>;

export interface HostProcess {
  readonly args: readonly string[];
  readonly environment: Environment;
  readonly clock: Clock;
  /** Whether it was started in a terminal, and ends when that closes. */
  readonly hasTerminal: boolean;
  printOut(text: string): void;
  printError(text: string): void;
  createLogger(level: LogLevel): ProcessLogger;
  onSignal(listener: (signal: string) => void): void;
  /** Exceptions and rejections that nobody caught. */
  onUncaught(listener: (error: unknown) => void): void;
}

/** A service manager that sent SIGTERM kills after 10 s at the soonest: leave well before. */
export const stopTimeoutMs = 5000;

/** Fsyncs, DNS and crypto share the threads of libuv; with the default of 4 they starve each other. */
const threadPoolSizeAdvised = 16;

export async function run(host: HostProcess, start: StartServer): Promise<ExitReason> {
  const loaded = load(host);
  if (loaded === undefined) return 'badConfig';
  if (loaded.action !== 'run') {
    host.printOut(loaded.action === 'help' ? usage() : `quorate ${ownVersion()}\n`);
    return 'stopped';
  }
  // startServer checks this too. Here the commands get the user's own flags, and no JSON log escapes them.
  const refusal = etcdDataRefusal(loaded.config.dataDir, host.args);
  if (refusal !== undefined) {
    host.printError(`quorate: ${refusal}\n`);
    return 'badDataDir';
  }
  const logger = host.createLogger(loaded.config.logLevel);
  for (const warning of loaded.warnings) logger.warn(warning);
  adviseThreads(host.environment, logger);
  const reason = await runMember(host, logger, loaded.config, start);
  logger.info('leaving', { reason });
  await logger.close();
  return reason;
}

function load(host: HostProcess): LoadedConfig | undefined {
  try {
    return loadConfig(host.args, host.environment);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    host.printError(`quorate: ${error.message}\n`);
    return undefined;
  }
}

async function runMember(host: HostProcess, logger: Logger, config: ServerConfig, start: StartServer) {
  const ended = createDeferred<ExitReason>();
  const stopping = new AbortController();
  const fail = (error: unknown): void => {
    if (reasonOf(error) !== 'stopped') logger.error('fatal', { error });
    ended.resolve(reasonOf(error));
  };
  host.onUncaught(fail);
  const started = start(config, { logger, signal: stopping.signal });
  const timeoutMs = config.leavesOnScaleDown ? leaveMsMax + stopTimeoutMs : stopTimeoutMs;
  stopOnSignal({ host, logger, timeoutMs, started, leave: ended.resolve, fail, giveUpStart: () => stopping.abort() });
  started.then((server) => server.done).then(ended.resolve, fail);
  return ended.promise;
}

interface StopParts {
  readonly host: HostProcess;
  readonly logger: Logger;
  readonly timeoutMs: number;
  readonly started: Promise<RunningServer>;
  readonly leave: (reason: ExitReason) => void;
  readonly fail: (error: unknown) => void;
  readonly giveUpStart: () => void;
}

function stopOnSignal({ host, logger, timeoutMs, started, leave, fail, giveUpStart }: StopParts): void {
  let isStopping = false;
  host.onSignal((signal) => {
    if (signal === 'SIGHUP' && !host.hasTerminal) {
      // Sent by whoever rotates logs, to all members at once.
      logger.warn('going on: the log is not opened anew. Rotate its file by copying and truncating it', { signal });
      return;
    }
    logger.info(isStopping ? 'a second signal: leaving at once' : 'stopping', { signal });
    if (isStopping) return leave('stopForced');
    isStopping = true;
    giveUpStart();
    host.clock.setTimer(() => {
      logger.error('stopping takes too long: leaving', { timeoutMs });
      leave('stopForced');
    }, timeoutMs);
    // A start that failed has already said so.
    started.then(
      (server) =>
        server
          .stop()
          .then(() => leave('stopped'))
          .catch(fail),
      () => undefined,
    );
  });
}

function reasonOf(error: unknown): ExitReason {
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
