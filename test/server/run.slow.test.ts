import { describe, expect, it } from 'vitest';
import { exitCodes, FatalError, type ExitReason } from '../../server/host/exit-codes.ts';
import { InvariantError } from '../../common/assert.ts';
import type { Clock } from '../../server/lib/clock.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { run, stopTimeoutMs, type HostProcess } from '../../server/run.ts';

class FakeProcess implements HostProcess {
  environment = {};
  hasTerminal = false;
  out = '';
  err = '';
  signal: (name: string) => void = () => undefined;
  uncaught: (error: unknown) => void = () => undefined;
  timers: { readonly callback: () => void; readonly ms: number }[] = [];
  readonly args: readonly string[];
  now = 0;

  constructor(args: readonly string[] = []) {
    this.args = args;
  }

  readonly clock: Clock = {
    now: () => this.now,
    wallTime: () => 0,
    defer: (callback) => callback(),
    setTimer: (callback, ms) => {
      this.timers.push({ callback, ms });
      return { cancel: () => undefined };
    },
  };
  printOut(text: string): void {
    this.out += text;
  }
  printError(text: string): void {
    this.err += text;
  }
  createLogger() {
    return { ...silentLogger, close: () => Promise.resolve() };
  }
  onSignal(listener: (name: string) => void): void {
    this.signal = listener;
  }
  onUncaught(listener: (error: unknown) => void): void {
    this.uncaught = listener;
  }
}

class FakeServer implements RunningServer {
  readonly clientUrls = [];
  readonly peerUrls = [];
  readonly metricsUrls = [];
  readonly sessions = { open: () => expect.unreachable('unexpected call') };
  readonly inProcess = {
    unary: () => expect.unreachable('unexpected call'),
    stream: () => expect.unreachable('unexpected call'),
  };
  readonly ended: PromiseWithResolvers<ExitReason> = Promise.withResolvers();
  readonly done = this.ended.promise;
  readonly stopped: PromiseWithResolvers<void> = Promise.withResolvers();
  stops = 0;

  stop(): Promise<void> {
    this.stops += 1;
    return this.stopped.promise.then(() => this.ended.resolve('stopped'));
  }
}

const neverStarts = (): Promise<RunningServer> => Promise.reject(new Error('must not start'));

describe('the server command line', () => {
  it('--version prints the package version', async () => {
    const host = new FakeProcess(['--version']);
    expect(await run(host, neverStarts)).toBe('stopped');
    expect(host.out).toMatch(/^quorate \d+\.\d+\.\d+\n$/);
  });

  it('--help prints the flags', async () => {
    const host = new FakeProcess(['--help']);
    expect(await run(host, neverStarts)).toBe('stopped');
    expect(host.out).toContain('--data-dir');
  });

  it.each([
    [{ ETCD_LOG_LEVEL: 'error' }, true],
    [{ ETCD_LOG_OUTPUTS: '/dev/null' }, true],
    [{ ETCD_LOG_LEVEL: 'error', QUORATE_LOG_LEVEL: 'error' }, false],
  ])(
    "prints startup warnings to stderr if etcd's logging variables would hide them, and only then (variables: %j)",
    async (variables, isPrinted) => {
      const host = new FakeProcess(['--data-dir=:memory:']);
      host.environment = { ...variables, ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:2379' };
      await run(host, neverStarts);
      expect(/using settings of etcd.*reachable from other machines/s.test(host.err)).toBe(isPrinted);
    },
  );

  it('rejects an invalid configuration and lists all errors', async () => {
    const host = new FakeProcess(['--nonsense', '--max-txn-ops=0']);
    expect(await run(host, neverStarts)).toBe('badConfig');
    expect(host.err).toContain('--nonsense is unknown');
    expect(host.err).toContain('--max-txn-ops: "0": must be an integer from 1 to 65536');
  });
});

describe('the exit reason of the server (which selects its exit code)', () => {
  const failures: readonly (readonly [name: string, error: Error, reason: ExitReason])[] = [
    ['a FatalError', new FatalError('dataDirLocked', 'held by pid 7'), 'dataDirLocked'],
    ['an InvariantError', new InvariantError('applied > commit'), 'invariantBroken'],
    ['an unexpected error', new TypeError('x is undefined'), 'unexpected'],
  ];

  it.each(failures)('reflects the type of an error thrown during startup: %s', async (_, error, reason) => {
    expect(await run(new FakeProcess(), () => Promise.reject(error))).toBe(reason);
  });

  it.each(failures)(
    'reflects the type of an uncaught exception (%s), and the graceful shutdown is skipped',
    async (_, error, reason) => {
      const host = new FakeProcess();
      const server = new FakeServer();
      const ended = run(host, () => Promise.resolve(server));
      host.uncaught(error);
      expect(await ended).toBe(reason);
      expect(server.stops).toBe(0);
    },
  );

  it('is the reason that the member reports when it stops by itself', async () => {
    const server = new FakeServer();
    server.ended.resolve('storageWriteFailed');
    expect(await run(new FakeProcess(), () => Promise.resolve(server))).toBe('storageWriteFailed');
  });
});

describe('signal handling of the server', () => {
  it('SIGTERM stops the member gracefully before the process exits', async () => {
    const host = new FakeProcess();
    const server = new FakeServer();
    const ended = run(host, () => Promise.resolve(server));
    host.signal('SIGTERM');
    server.stopped.resolve();
    expect(await ended).toBe('stopped');
    expect(server.stops).toBe(1);
  });

  it('SIGINT during startup shuts the member down as soon as the startup completes', async () => {
    const host = new FakeProcess();
    const started = Promise.withResolvers<RunningServer>();
    const server = new FakeServer();
    const ended = run(host, () => started.promise);
    host.signal('SIGINT');
    server.stopped.resolve();
    started.resolve(server);
    expect(await ended).toBe('stopped');
  });

  it('a second SIGINT forces an immediate exit', async () => {
    const host = new FakeProcess();
    const ended = run(host, () => Promise.resolve(new FakeServer()));
    host.signal('SIGINT');
    host.now += 200;
    host.signal('SIGINT');
    expect(await ended).toBe('stopForced');
  });

  it.each(['SIGINT', 'SIGTERM'])('a %s that npm forwards too stops the member gracefully', async (signal) => {
    const host = new FakeProcess();
    const server = new FakeServer();
    const ended = run(host, () => Promise.resolve(server));
    host.signal(signal);
    host.now += 15;
    host.signal(signal);
    server.stopped.resolve();
    expect(await ended).toBe('stopped');
  });

  it('SIGTERM forces an exit after five seconds if the shutdown hangs', async () => {
    const host = new FakeProcess();
    const ended = run(host, () => Promise.resolve(new FakeServer()));
    host.signal('SIGTERM');
    expect(host.timers.map(({ ms }) => ms)).toEqual([stopTimeoutMs]);
    host.timers[0]?.callback();
    expect(await ended).toBe('stopForced');
  });

  it('SIGHUP stops the member only if it runs in a terminal', async () => {
    const host = new FakeProcess();
    const server = new FakeServer();
    const ended = run(host, () => Promise.resolve(server));
    host.signal('SIGHUP');
    expect(host.timers).toEqual([]);
    host.hasTerminal = true;
    host.signal('SIGHUP');
    server.stopped.resolve();
    expect(await ended).toBe('stopped');
  });

  it('SIGTERM keeps the exit reason of a member that is already stopping after a failure', async () => {
    const host = new FakeProcess();
    const server = new FakeServer();
    const ended = run(host, () => Promise.resolve(server));
    server.stop = async () => void setImmediate(() => server.ended.resolve('storageWriteFailed'));
    host.signal('SIGTERM');
    expect(await ended).toBe('storageWriteFailed');
  });

  it('SIGTERM exits with the storage error if the shutdown fails to write', async () => {
    const host = new FakeProcess();
    const server = new FakeServer();
    const ended = run(host, () => Promise.resolve(server));
    host.signal('SIGTERM');
    server.stopped.reject(new FatalError('storageWriteFailed', 'fsync: EIO'));
    expect(await ended).toBe('storageWriteFailed');
  });
});

it('the exit codes of the server are distinct, and only a graceful shutdown has code 0', () => {
  const codes = Object.values(exitCodes);
  expect(new Set(codes).size).toBe(codes.length);
  expect(Object.entries(exitCodes).filter(([, code]) => code === 0)).toEqual([['stopped', 0]]);
});

it('SIGTERM aborts a startup that waits for peers, with exit code 0', async () => {
  const host = new FakeProcess();
  const ended = run(
    host,
    (_, { signal }) =>
      new Promise((_resolve, reject) => {
        signal.addEventListener('abort', () => reject(new FatalError('stopped', 'gave up')));
      }),
  );
  host.signal('SIGTERM');
  expect(exitCodes[await ended]).toBe(0);
});
