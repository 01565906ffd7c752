/**
 * Replaces the global timers, clocks, `process.exit` and `Math.random` with proxies. A proxy serves an instance from its simulated
 * process, and passes every other call on to the function that it replaced, which may be a test runner's fake.
 */
import { syncBuiltinESMExports } from 'node:module';
import { Socket } from 'node:net';
import { performance as nodePerformance } from 'node:perf_hooks';
import timers, { type TimerOptions } from 'node:timers';
import timerPromises from 'node:timers/promises';
import { runInThisContext } from 'node:vm';
import { currentInstance, type Instance, virtualInstance } from './instance.ts';
import { countSigtermListeners, removeSigtermListeners, watchSigtermListeners } from './sigterm-listeners.ts';
import { ticks, wait } from './timer-promises.ts';
import { type TimerKind, VirtualTimer } from './virtual-timer.ts';

type AnyFunction = (...args: unknown[]) => unknown;
/** Returns the result of a call by `instance`, or REAL to pass the call on. */
type Virtual = (instance: Instance, ...args: never[]) => unknown;
type Replacement = readonly [owner: object, name: string, handler: ProxyHandler<AnyFunction>];
type WriteListener = (instance: Instance, stack: string) => void;

const REAL = Symbol('real');
/** The source text of `process.exit` before any test. A test runner may install its function again for each file. */
const EXIT_AT_IMPORT = String(Reflect.get(process, 'exit'));

/** Installs the proxies, and reports the instances' writes to TCP sockets. Returns a function that undoes this. */
export function replaceGlobals(onSocketWrite: WriteListener): () => void {
  // A function with two names gets one proxy, so that `date.constructor === Date` still holds.
  const proxies = new Map<unknown, AnyFunction>();
  const all = [
    ...timerReplacements(),
    ...clockReplacements(),
    ...temporalReplacements(),
    ...shutdownReplacements(),
    ...otherReplacements(),
    socketWrite(onSocketWrite),
  ];
  const restores = [...all.map((replacement) => replace(replacement, proxies)), watchSigtermListeners()];
  syncBuiltinESMExports();
  return () => {
    for (const restore of restores.toReversed()) restore();
    syncBuiltinESMExports();
  };
}

function replace([owner, name, handler]: Replacement, proxies: Map<unknown, AnyFunction>): () => void {
  const original: unknown = Reflect.get(owner, name);
  if (typeof original !== 'function') return () => undefined;
  const descriptor = Object.getOwnPropertyDescriptor(owner, name);
  const value = proxies.getOrInsertComputed(original, () => new Proxy(original as AnyFunction, handler));
  const enumerable = descriptor?.enumerable ?? false;
  Object.defineProperty(owner, name, { value, enumerable, writable: true, configurable: true });
  return () => {
    // If the test has replaced the proxy in turn, the test restores it.
    if (Reflect.get(owner, name) !== value) return;
    if (descriptor === undefined) Reflect.deleteProperty(owner, name);
    else Object.defineProperty(owner, name, descriptor);
  };
}

function calling(virtual: Virtual): ProxyHandler<AnyFunction> {
  return {
    apply(original, self, args: never[]) {
      const instance = virtualInstance();
      const result = instance === undefined ? REAL : virtual(instance, ...args);
      return result === REAL ? Reflect.apply(original, self, args) : result;
    },
  };
}

function timerReplacements(): readonly Replacement[] {
  const set = (kind: TimerKind): ProxyHandler<AnyFunction> =>
    calling((instance, callback: unknown, ...args: unknown[]) => {
      // The real function throws the TypeError.
      if (typeof callback !== 'function') return REAL;
      const delay = kind === 'immediate' ? undefined : args.shift();
      const timer: VirtualTimer = new VirtualTimer(instance, kind, delay, () => Reflect.apply(callback, timer, args));
      return timer;
    });
  // Code outside an instance may clear the instance's timer too.
  const clear: ProxyHandler<AnyFunction> = {
    apply(original, self, args: unknown[]) {
      const timer = VirtualTimer.find(args[0], currentInstance.getStore());
      return timer === undefined ? Reflect.apply(original, self, args) : void timer.close();
    },
  };
  const promised = {
    setTimeout: (instance: Instance, delay: unknown, value: unknown, options?: TimerOptions) =>
      wait(instance, 'timeout', delay, value, options),
    setImmediate: (instance: Instance, value: unknown, options?: TimerOptions) =>
      wait(instance, 'immediate', undefined, value, options),
  };
  return [
    ...[globalThis, timers].flatMap((owner): Replacement[] => [
      [owner, 'setTimeout', set('timeout')],
      [owner, 'setInterval', set('interval')],
      [owner, 'setImmediate', set('immediate')],
      [owner, 'clearTimeout', clear],
      [owner, 'clearInterval', clear],
      [owner, 'clearImmediate', clear],
    ]),
    [timerPromises, 'setTimeout', calling(promised.setTimeout)],
    [timerPromises, 'setImmediate', calling(promised.setImmediate)],
    [timerPromises, 'setInterval', calling(ticks)],
    [
      timerPromises.scheduler,
      'wait',
      calling((instance, delay: unknown, options?: TimerOptions) =>
        wait(instance, 'timeout', delay, undefined, options),
      ),
    ],
    [timerPromises.scheduler, 'yield', calling((instance) => promised.setImmediate(instance, undefined))],
    [AbortSignal, 'timeout', calling(timeoutSignal)],
  ];
}

function timeoutSignal(instance: Instance, delay: number): AbortSignal | typeof REAL {
  if (!Number.isInteger(delay) || delay < 0) return REAL;
  const controller = new AbortController();
  const reason = new DOMException('The operation was aborted due to timeout', 'TimeoutError');
  instance.clock.setTimer(() => controller.abort(reason), delay);
  return controller.signal;
}

function clockReplacements(): readonly Replacement[] {
  const wallTime = ({ clock }: Instance): number => Math.floor(clock.wallTime());
  const uptimeMs = ({ clock, startedAt }: Instance): number => clock.now() - startedAt;
  const nanoseconds = ({ clock }: Instance): bigint => BigInt(Math.round(clock.now() * 1e6));
  const hrtime = (instance: Instance, [seconds, nanos]: readonly [number, number] = [0, 0]): number[] => {
    const elapsed = nanoseconds(instance) - BigInt(seconds) * 1_000_000_000n - BigInt(nanos);
    return [Number(elapsed / 1_000_000_000n), Number(elapsed % 1_000_000_000n)];
  };
  const date: ProxyHandler<AnyFunction> = {
    ...calling(() => new Date().toString()),
    construct(original, args, target) {
      const instance = args.length === 0 ? virtualInstance() : undefined;
      return Reflect.construct(original, instance === undefined ? args : [wallTime(instance)], target) as object;
    },
  };
  return [
    [Date, 'now', calling(wallTime)],
    [Date.prototype, 'constructor', date],
    [globalThis, 'Date', date],
    // Fake timers replace only the global object.
    ...[...new Set([performance, nodePerformance])].map((owner): Replacement => [owner, 'now', calling(uptimeMs)]),
    [process.hrtime, 'bigint', calling(nanoseconds)],
    [process, 'hrtime', calling(hrtime)],
    [process, 'uptime', calling((instance) => uptimeMs(instance) / 1000)],
  ];
}

interface TemporalApi {
  readonly Now: { timeZoneId(): string };
  readonly Instant: {
    fromEpochMilliseconds(ms: number): { toZonedDateTimeISO(zone: unknown): Record<string, AnyFunction> };
  };
}

/** Node.js can be built without `Temporal`. */
function temporalReplacements(): readonly Replacement[] {
  const temporal = Reflect.get(globalThis, 'Temporal') as TemporalApi | undefined;
  if (temporal === undefined) return [];
  const { Now, Instant } = temporal;
  const conversions = {
    instant: 'toInstant',
    zonedDateTimeISO: undefined,
    plainDateTimeISO: 'toPlainDateTime',
    plainDateISO: 'toPlainDate',
    plainTimeISO: 'toPlainTime',
  };
  return Object.entries(conversions).map(([name, conversion]): Replacement => {
    const now = ({ clock }: Instance, zone: unknown = Now.timeZoneId()): unknown => {
      const zoned = Instant.fromEpochMilliseconds(Math.floor(clock.wallTime())).toZonedDateTimeISO(zone);
      return conversion === undefined ? zoned : zoned[conversion]?.();
    };
    return [Now, name, calling(now)];
  });
}

/** Returns whether a test has replaced `process.exit`. Between files, a runner may restore that of Node.js, also bound. */
function isExitStubbed(): boolean {
  const exit = Reflect.get(process, 'exit');
  if (Reflect.get(exit, 'mock') !== undefined) return true;
  const source = String(exit);
  return source !== EXIT_AT_IMPORT && !source.includes('reallyExit') && exit.name !== 'bound exit';
}

function shutdownReplacements(): readonly Replacement[] {
  const isStubbed = isExitStubbed();
  const count: Virtual = (instance, event: unknown, listener: unknown) =>
    event === 'SIGTERM' && listener === undefined ? countSigtermListeners(instance) : REAL;
  const removeAll: Virtual = (instance, event: unknown) => {
    if (event !== 'SIGTERM') return REAL;
    removeSigtermListeners((owner) => owner === instance);
    return process;
  };
  return [
    [process, 'listenerCount', calling(count)],
    [process, 'removeAllListeners', calling(removeAll)],
    [process, 'exit', calling(({ exit, isTerminating }) => (isStubbed && !isTerminating ? REAL : exit()))],
  ];
}

function otherReplacements(): readonly Replacement[] {
  // Node.js emits this event in the async context of the promise. A listener could not hide it from the test runner.
  const emit = calling(({ crash }, event: unknown, reason: unknown) => {
    if (event !== 'unhandledRejection') return REAL;
    crash(reason);
    return true;
  });
  return [
    [Math, 'random', calling(({ random }) => random())],
    // In Jest, the global `process` is a copy that receives no events.
    [runInThisContext('process') as object, 'emit', emit],
  ];
}

/** A write to an open connection creates no async resource, so `watchRealWaits` misses it. */
function socketWrite(onWrite: WriteListener): Replacement {
  const apply = (original: AnyFunction, socket: Socket, args: unknown[]): unknown => {
    const instance = virtualInstance();
    // The standard output can be a socket too, but has no port.
    if (instance !== undefined && socket.remotePort !== undefined) {
      const trace = { stack: '' };
      Error.captureStackTrace(trace, apply);
      onWrite(instance, trace.stack);
    }
    return Reflect.apply(original, socket, args);
  };
  return [Socket.prototype, 'write', { apply }];
}
