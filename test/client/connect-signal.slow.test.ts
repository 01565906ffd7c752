/** Tests `signal` options that are not an AbortSignal, which JavaScript callers can pass. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { orAborted, withTimeout } from '../../client/calls/waiting.ts';
import { connect, type ConnectOptions } from '../../client/index.ts';
import { systemClock } from '../../client/lib/clock.ts';
import { type RunningServer, startServer } from '../../server/index.ts';

let server: RunningServer;

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
});
afterAll(() => server.stop());

it.each([new AbortController(), 'text'])(
  'connect rejects with INVALID_ARGUMENT if `signal` is not an AbortSignal: %j',
  async (signal) => {
    const options = { signal } as unknown as ConnectOptions;
    await expect(connect(server, options)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      detail: expect.stringContaining('signal must be an AbortSignal, such as controller.signal, not '),
    });
  },
);

// Vitest fails the run on an unhandled rejection, which these cases must not cause.
it.each([
  ['orAborted', (work: Promise<never>, signal: AbortSignal) => orAborted(work, signal)],
  ['withTimeout', (work: Promise<never>, signal: AbortSignal) => withTimeout(systemClock, { signal }, work)],
])(
  'the promise helper %s rejects an invalid AbortSignal without causing an unhandled rejection',
  async (_name, wait) => {
    const work = Promise.reject<never>(new Error('later'));
    await expect(wait(work, {} as AbortSignal)).rejects.toThrow('signal must be an AbortSignal');
  },
);
