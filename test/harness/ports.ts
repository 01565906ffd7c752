/**
 * Allocates loopback ports for test processes, at random below the kernel's ephemeral range. A member may bind its ports
 * only seconds later, so each port is reserved by a file in a directory that all of the user's test processes share.
 */
import { randomInt } from 'node:crypto';
import { closeSync, mkdirSync, openSync, rmSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';

/** The listen options of a member whose ports the kernel chooses. */
export const ANY_PORTS = {
  'listen-client-urls': 'http://127.0.0.1:0',
  'listen-peer-urls': 'http://127.0.0.1:0',
} as const;

/** The range lies between the default ports of `quorate dev`, which the test of the documentation uses. */
const portMin = 22_381;
const portMax = 32_378;
const attemptsMax = 100;
/** A reservation older than this is stale: the process that made it must have crashed. */
const notedMs = 600_000;
const notes = join(tmpdir(), `quorate-ports-${userInfo().uid}`);
const handedOut = new Set<number>();

process.on('exit', () => {
  for (const port of handedOut) rmSync(noteOf(port), { force: true });
});

/** Returns a port that is currently free and that no other test has reserved. */
export function freePort(): Promise<number> {
  return freePorts(1);
}

/** Reserves `count` consecutive free ports, and returns the first. */
export async function freePorts(count: number): Promise<number> {
  mkdirSync(notes, { recursive: true });
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    const first = randomInt(portMin, portMax + 2 - count);
    for (let port = first; note(port); port += 1) {
      handedOut.add(port);
      if (!(await isFree(port))) break;
      if (port === first + count - 1) return first;
    }
  }
  throw new Error(`no free port found in ${attemptsMax} attempts`);
}

function noteOf(port: number): string {
  return join(notes, String(port));
}

/** Reserves the port, or returns false if it is already reserved. */
function note(port: number): boolean {
  try {
    closeSync(openSync(noteOf(port), 'wx'));
    return true;
  } catch {
    const { mtimeMs } = statSync(noteOf(port), { throwIfNoEntry: false }) ?? { mtimeMs: Infinity };
    if (Date.now() - mtimeMs > notedMs) rmSync(noteOf(port), { force: true });
    return false;
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => server.close(() => resolve(true)));
  });
}
