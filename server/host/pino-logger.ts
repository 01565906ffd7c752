/**
 * Implements Logger with pino: JSON lines, or short readable lines for a terminal. 64-bit ids are written as hex
 * strings, because JSON numbers would round them. Control characters are escaped, so that a key or user name cannot forge
 * a line or move the terminal's cursor.
 */
import { constants, openSync } from 'node:fs';
import { isatty } from 'node:tty';
import { pino, type DestinationStream } from 'pino';
import { escapeJson, oneLine } from '../../common/control-characters.ts';
import type { LogFields, Logger } from '../lib/logger.ts';
import { messageOf } from '../lib/quorate-error.ts';

export interface ProcessLogger extends Logger {
  /** Flushes the log, waiting at most 500 ms. Await it before exiting; later messages are dropped. */
  close(): Promise<void>;
}

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** The destination of log lines. `isTerminal` selects readable lines instead of JSON. */
export interface LogOutput {
  readonly isTerminal: boolean;
  write(line: string): void;
  close(): Promise<void>;
}

/** A blocked output drops the lines beyond this buffer: logging must not exhaust memory or block a member. */
const bufferedBytesMax = 8 * 1024 * 1024;
const flushTimeoutMs = 500;
const stderrDescriptor = 2;
/** A log can name keys and users, so other users of the machine must not read a new log file. */
const FILE_MODE = 0o640;

export interface LogSettings {
  readonly logLevel: LogLevel;
  readonly logFormat?: 'auto' | 'json' | 'console';
  readonly logOutputs?: readonly string[];
}

/** Opens the outputs. A file that cannot be opened is replaced by stderr, so that it does not keep the member down. */
export function openLogger({ logLevel, logFormat = 'auto', logOutputs = [] }: LogSettings): ProcessLogger {
  const failures: LogFields[] = [];
  const open = (output: string): number | readonly number[] => {
    if (output === 'stderr' || output === '/dev/stderr') return stderrDescriptor;
    // Accessing process.stdout makes a pipe non-blocking, so that a stalled reader cannot block a thread.
    if (output === 'stdout' || output === '/dev/stdout') return process.stdout.fd;
    try {
      return openLogFile(output);
    } catch (error) {
      failures.push({ output, reason: messageOf(error) });
      return stderrDescriptor;
    }
  };
  const descriptors = new Set(logOutputs.length === 0 ? [stderrDescriptor] : [...new Set(logOutputs)].flatMap(open));
  const outputs = [...descriptors].map((descriptor) =>
    outputTo(descriptor, logFormat === 'auto' ? isatty(descriptor) : logFormat === 'console'),
  );
  const logger = createLogger(logLevel, ...outputs);
  for (const failure of failures) logger.error('cannot open a file of --log-outputs: logging to stderr', failure);
  return logger;
}

/** Opens a file without blocking, because Node.js cannot exit while one of its threads is blocked in a write. */
function openLogFile(path: string): readonly number[] {
  const { O_APPEND, O_CREAT, O_NONBLOCK, O_RDWR, O_WRONLY } = constants;
  try {
    return [openSync(path, O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK, FILE_MODE)];
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENXIO') throw error;
    // With read access, a named pipe buffers lines for a later reader. An exit discards them, so stderr gets them too.
    return [openSync(path, O_RDWR | O_NONBLOCK), stderrDescriptor];
  }
}

function outputTo(descriptor: number, isTerminal: boolean): LogOutput {
  // With a minLength of 0, flush() would complete while a write is still in flight.
  const stream = pino.destination({ dest: descriptor, sync: false, minLength: 1, maxLength: bufferedBytesMax });
  // A failed write is retried with the next line. A full log disk must not stop the member.
  stream.on('error', () => undefined);
  return {
    isTerminal,
    write: (line) => {
      stream.write(line);
    },
    close: async () => {
      await new Promise<void>((resolve) => {
        setTimeout(resolve, flushTimeoutMs);
        stream.flush(() => resolve());
      });
      // Destroy the stream, or pino would retry a blocked write forever at exit and the process would hang.
      stream.destroy();
    },
  };
}

export function createLogger(level: LogLevel, ...outputs: readonly LogOutput[]): ProcessLogger {
  const stream: DestinationStream = {
    write: (line) =>
      outputs.forEach((output) => output.write(output.isTerminal ? readableLine(line) : escapeJson(line))),
  };
  const log = pino(
    {
      level,
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    stream,
  );
  return {
    debug: (message, fields) => log.debug(plain(fields), message),
    info: (message, fields) => log.info(plain(fields), message),
    warn: (message, fields) => log.warn(plain(fields), message),
    error: (message, fields) => log.error(plain(fields), message),
    close: async () => {
      await Promise.all(outputs.map((output) => output.close()));
    },
  };
}

/** Keys that pino writes on every line. A field of the same name would override them, so it gets a suffix. */
const lineNames: readonly string[] = ['level', 'time', 'msg'];

function plain(fields: LogFields = {}): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields).map(([key, value]) => [lineNames.includes(key) ? `${key}_` : key, plainValue(value)]),
  );
}

function plainValue(value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString(16);
  if (Array.isArray(value)) return value.map(plainValue);
  if (!(value instanceof Error)) return value;
  const cause = value.cause === undefined ? {} : { cause: plainValue(value.cause) };
  return { name: value.name, message: value.message, stack: value.stack, ...cause };
}

/** Converts pino's JSON line to `12:34:56.789 INFO  message key="value"`. */
function readableLine(line: string): string {
  const { time, level, msg, ...fields }: Record<string, unknown> = JSON.parse(line);
  const shown = Object.entries(fields).map(([key, value]) => ` ${oneLine(key)}=${printable(value)}`);
  return `${String(time).slice(11, 23)} ${String(level).toUpperCase().padEnd(5)} ${oneLine(String(msg))}${shown.join('')}\n`;
}

/** Formats a field for a terminal, escaping control characters. Only stack traces keep their line breaks. */
function printable(value: unknown): string {
  if (typeof value !== 'object' || value === null || !('stack' in value)) return escapeJson(JSON.stringify(value));
  const stack = String(value.stack).split('\n').map(oneLine).join('\n    ');
  return 'cause' in value ? `${stack}\n    caused by: ${printable(value.cause)}` : stack;
}
