/** Runtime checks of the arguments of `startServer`, for callers without TypeScript. Each check throws ConfigError. */
import { inspect } from 'node:util';
import type { Clock } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import { ConfigError, createConfig, type ServerConfig, throwIfAny } from './config.ts';
import { checkOptionNames } from './unknown-options.ts';

const CLOCK_METHODS = ['now', 'wallTime', 'setTimer', 'defer'] as const satisfies readonly (keyof Clock)[];
const LOGGER_METHODS = ['debug', 'info', 'warn', 'error'] as const satisfies readonly (keyof Logger)[];

/** An option must have the `typeof` of its default value. The options listed here also accept the given second type. */
const otherKinds: Readonly<Record<string, string>> = {
  authToken: 'object',
  confirmCluster: 'bigint',
  readInitialRootPassword: 'function',
} satisfies Partial<Record<keyof ServerConfig, string>>;

/** Checks that `given` came from `createConfig`. The caller may have changed fields, but not their types. */
export function checkServerConfig(given: unknown): void {
  if (!isObject(given) || !('memberId' in given)) throw new ConfigError([howToStart(given)]);
  const example: Readonly<Record<string, unknown>> = { ...createConfig() };
  const names = Object.keys(example);
  const wrong = names.filter((name) => ![typeName(example[name]), otherKinds[name]].includes(typeName(given[name])));
  const { grpcServer, console: mode } = given;
  const isUnknownMode = typeof mode === 'string' && !['auto', 'off', 'read-only', 'on'].includes(mode);
  const isUnknownServer = typeof grpcServer === 'string' && grpcServer !== 'builtin' && grpcServer !== 'grpc-js';
  throwIfAny([
    ...(isUnknownServer ? [`grpcServer: ${inspect(grpcServer)}: must be builtin or grpc-js`] : []),
    ...(isUnknownMode ? [`console: ${inspect(mode)}: must be auto, off, read-only or on`] : []),
    ...checkOptionNames(given, names),
    ...wrong.map((name) => `${name}: ${inspect(given[name])}: must be of type ${typeName(example[name])}`),
  ]);
}

/** Checks the names in both arguments of `startServer` that `checkServerConfig` does not see. */
export function checkExtraNames(options: object, dependencies: object): void {
  throwIfAny([
    ...('memberId' in options ? [] : checkOptionNames(options, ['dataDir', 'clock'])),
    ...checkOptionNames(dependencies, ['logger', 'signal', 'readScale', 'resolveSrv', 'clock']),
  ]);
}

export function checkDependencies(given: unknown): void {
  if (!isObject(given))
    throw new ConfigError([`the second argument of startServer must be an object, not ${inspect(given)}`]);
  const { logger, signal, readScale, resolveSrv, clock } = given;
  const problems: string[] = [];
  for (const [name, part, methods] of [
    ['logger', logger, LOGGER_METHODS],
    ['clock', clock, CLOCK_METHODS],
  ] as const) {
    const missing = methods.filter((method) => !isObject(part) || typeof part[method] !== 'function');
    if (part !== undefined && missing.length > 0) problems.push(`${name}: has no method ${missing.join(', ')}`);
  }
  if (signal !== undefined && !(signal instanceof AbortSignal))
    problems.push(`signal: ${inspect(signal)} is not an AbortSignal`);
  for (const [name, call] of Object.entries({ readScale, resolveSrv })) {
    if (call !== undefined && typeof call !== 'function') problems.push(`${name}: ${inspect(call)} is not a function`);
  }
  throwIfAny(problems);
}

function howToStart(given: unknown): string {
  const { dataDir, 'data-dir': named = dataDir } = isObject(given) ? given : {};
  const directory = typeof named === 'string' ? named : './data';
  return (
    `startServer takes what createConfig returns: startServer(createConfig({ 'data-dir': ${inspect(directory)} })). ` +
    `For an in-memory member without listeners, pass only { dataDir: ':memory:' }`
  );
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}

function typeName(value: unknown): string {
  return Array.isArray(value) ? 'array' : typeof value;
}
