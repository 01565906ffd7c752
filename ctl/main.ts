#!/usr/bin/env node
/** The entry point of `quoratectl`: implements Host on the real process, runs the command and exits. */
import { fstatSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { exitProcess } from '../common/platform/exit.ts';
import { refuseOldNode } from '../common/platform/node-release.ts';
import { Failure, usageError } from './core/failure.ts';
import type { Host } from './core/host.ts';
import { run } from './run.ts';

refuseOldNode('quoratectl');

/** The limit for stdin, far above the largest request that a member accepts. */
const INPUT_BYTES_MAX = 64 * 1024 * 1024;

/** Exit quietly when the reader closes the pipe, as in `quoratectl ls | head -1`. */
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // EPIPE means that the reader closed stdout. All other write errors are reported by `Host.print`.
  if (error.code === 'EPIPE') process.exit(0);
});

// A closed terminal must not crash a process that holds a lock.
process.stderr.on('error', () => undefined);

const host: Host = {
  args: process.argv.slice(2),
  environment: process.env,
  print: (data) =>
    new Promise((resolve, reject) => {
      process.stdout.write(data, (error?: NodeJS.ErrnoException | null) => {
        if (!error || error.code === 'EPIPE') resolve();
        else reject(new Failure('failed', `cannot write to stdout: ${error.message}`));
      });
    }),
  printError: (text) => {
    process.stderr.write(text);
  },
  isTerminal: process.stdout.isTTY,
  isInputTerminal: process.stdin.isTTY,
  progressMs: process.stderr.isTTY ? 1_000 : 5_000,
  async readInput() {
    const pieces: Buffer[] = [];
    let bytes = 0;
    for await (const piece of process.stdin as AsyncIterable<Buffer>) {
      bytes += piece.length;
      if (bytes > INPUT_BYTES_MAX) throw usageError(`stdin has more than ${INPUT_BYTES_MAX} bytes`);
      pieces.push(piece);
    }
    // If stdin is closed, as in `kubectl exec` without -i, Node.js substitutes /dev/null. Fail instead of treating that
    // as empty input.
    if (bytes === 0 && fstatSync(0).isCharacterDevice() && !process.stdin.isTTY) {
      throw usageError(
        'stdin is closed, so there is nothing to read',
        "for an empty value, pass '' or redirect an empty file",
      );
    }
    return Buffer.concat(pieces);
  },
  readSecret: (question) =>
    new Promise((resolve, reject) => {
      process.stderr.write(question);
      // Discards the echo of the typed password.
      const nowhere = new Writable({ write: (_data, _encoding, done) => done() });
      const lines = createInterface({ input: process.stdin, output: nowhere, terminal: true });
      lines.once('line', (line) => {
        resolve(line);
        lines.close();
      });
      // Closing before a line was entered means Ctrl-D. After a line, the rejection has no effect.
      lines.once('close', () => {
        process.stderr.write('\n');
        reject(usageError('no password was entered'));
      });
      lines.once('SIGINT', () => process.exit(130));
    }),
  onSignal(names, listener) {
    for (const name of names) process.on(name, listener);
    return () => {
      for (const name of names) process.off(name, listener);
    };
  },
};

void run(host).then(exitProcess);
