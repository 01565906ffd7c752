#!/usr/bin/env node
/** Connects `run`, `dev`, `restore` and `importEtcd` to the real process. Only this file exits it, with a code from host/exit-codes.ts. */
import { isatty } from 'node:tty';
import { escapeMultiline } from '../common/control-characters.ts';
import { exitProcess } from '../common/platform/exit.ts';
import { refuseOldNode } from '../common/platform/node-release.ts';
import { containerWarning, heapLimitBytes, tolerateFullHeap } from './host/heap-limit.ts';
import { optimizeEarly } from './host/v8-tiering.ts';
import { limitYoungGeneration } from './host/young-generation.ts';
import { type ExitReason, exitCodes } from './host/exit-codes.ts';
import { systemClock } from './lib/clock.ts';
import { openLogger } from './host/pino-logger.ts';
import { run, type HostProcess } from './run.ts';
import { notifyReady } from './host/systemd.ts';
import { prioritizeMainThread } from './host/thread-priority.ts';

refuseOldNode('quorate');

// A write error on a closed or full stderr, such as for a Node.js warning, must not crash the member.
process.stderr.on('error', () => undefined);

const host: HostProcess = {
  args: process.argv.slice(2),
  environment: process.env,
  clock: systemClock,
  // Checked at startup, because isatty returns false once the terminal has closed.
  hasTerminal: isatty(0),
  printOut: (text) => {
    process.stdout.write(text);
  },
  printError: (text) => {
    process.stderr.write(escapeMultiline(text));
  },
  createLogger: openLogger,
  onSignal: (listener) => {
    process.on('SIGTERM', listener);
    process.on('SIGINT', listener);
    // Without a listener SIGHUP kills the process, even under `nohup`, because Node.js resets the handler.
    process.on('SIGHUP', listener);
  },
  onUncaught: (listener) => {
    process.on('uncaughtException', listener);
    process.on('unhandledRejection', listener);
  },
};

const [command, ...rest] = host.args;
void runCommand().then((reason) => exitProcess(exitCodes[reason]));

// The commands import lazily, so that --help and flag errors work where the storage engine cannot load.

async function runCommand(): Promise<ExitReason> {
  if (command === 'restore' || command === 'import-etcd') return restore();
  if (command === 'dev') return (await import('./dev.ts')).dev({ ...host, args: rest });
  if (command === 'dev-member' && process.send !== undefined)
    return serve((await import('./dev.ts')).devMemberHost({ ...host, args: rest }));
  return serve(host);
}

async function serve(memberHost: HostProcess): Promise<ExitReason> {
  return run(memberHost, async (config, deps) => {
    const heapBytes = heapLimitBytes();
    limitYoungGeneration(heapBytes);
    const { startServer } = await import('./server.ts');
    const warning = containerWarning(heapBytes, process.constrainedMemory() || 0);
    if (warning !== undefined) deps.logger.warn(warning);
    prioritizeMainThread();
    const server = await startServer(config, deps);
    // Lower V8's optimization threshold only now: optimizing startup code, which runs briefly, would slow the start.
    optimizeEarly();
    tolerateFullHeap();
    void notifyReady(host.environment, deps.logger);
    return server;
  });
}

async function restore(): Promise<ExitReason> {
  // The first process of a container ignores signals that it does not handle. A restore is safe to interrupt.
  if (process.pid === 1) process.on('SIGTERM', () => process.exit(143)).on('SIGINT', () => process.exit(130));
  if (command === 'import-etcd') return (await import('./import-etcd.ts')).importEtcd({ ...host, args: rest });
  return (await import('./restore.ts')).restore({ ...host, args: rest });
}
