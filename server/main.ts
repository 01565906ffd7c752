#!/usr/bin/env node
/** Flags -> config -> run. The only place that exits the process, always with a number from exit-reason.ts. */
import { isatty } from 'node:tty';
import { optimizeEarly } from './host/v8-tiering.js';
import { type ExitReason, exitCodes } from './host/exit-codes.js';
import { systemClock } from './lib/clock.js';
import { collectLess } from './host/startup-gc.js';
import { createLogger, stderrOutput } from './host/pino-logger.js';
import { run, type HostProcess } from './run.js';
import { tellReady } from './host/systemd.js';
import { answerBeforeMerging, answerFirst } from './host/thread-priority.js';

// Node.js warns there, and nobody may be able to take it.
process.stderr.on('error', () => undefined);

const host: HostProcess = {
  args: process.argv.slice(2),
  environment: process.env,
  clock: systemClock,
  // Asked now: of one that has closed, nobody can tell any more.
  hasTerminal: isatty(0),
  printOut: (text) => {
    process.stdout.write(text);
  },
  printError: (text) => {
    process.stderr.write(text);
  },
  createLogger: (level) => createLogger(level, stderrOutput(process.stderr.isTTY)),
  onSignal: (listener) => {
    process.on('SIGTERM', listener);
    process.on('SIGINT', listener);
    // Else it ends the process at once, also behind `nohup`, which Node.js undoes.
    process.on('SIGHUP', listener);
  },
  onUncaught: (listener) => {
    process.on('uncaughtException', listener);
    process.on('unhandledRejection', listener);
  },
};

const [command, ...rest] = host.args;
void (command === 'restore' ? restore() : serve()).then((reason) => process.exit(exitCodes[reason]));

// Both import late: --help and a wrong flag need no storage engine, whose binding may refuse this platform.

async function serve(): Promise<ExitReason> {
  return run(host, async (config, deps) => {
    const collectAsUsual = collectLess();
    const { startServer } = await import('./server.js');
    answerFirst();
    const server = await startServer(config, deps).finally(collectAsUsual);
    // Not sooner: much of a start runs for a moment only, and to optimise it would delay the rest.
    optimizeEarly();
    void answerBeforeMerging();
    void tellReady(host.environment, deps.logger);
    return server;
  });
}

async function restore(): Promise<ExitReason> {
  return (await import('./restore.js')).restore({ ...host, args: rest });
}
