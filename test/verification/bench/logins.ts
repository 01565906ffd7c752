/**
 * Benchmarks a member's login rate and its event loop delay during logins. The member runs in the measuring process.
 * The clients run in a child process, which executes this same file.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Client, credentials } from '@grpc/grpc-js';
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { createConfig, startServer } from '../../../server/index.ts';
import { callOn } from '../../server/rpc/call-on.ts';
import { RemoteProcess, serve } from '../../harness/remote-process.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

/** `other` is the baseline: calls without a password at the same rate, to show the delay that logins do not cause. */
const kinds = { first: 'first logins', again: 'logins with a cached password', other: 'other calls' };

interface Request {
  readonly kind: keyof typeof kinds;
  readonly address: string;
}

const USERS = 100;
const PER_SECOND = 500;
const SECONDS = 5;
/** Sampling interval of the event loop monitor. Its readings include the interval, so it is subtracted. */
const RESOLUTION_MS = 1;

const names = Array.from({ length: USERS }, (_, number) => `user ${number}`);
const { userAdd, userGrantRole, roleAdd, authEnable, authenticate, authStatus } = AuthDefinition.methods;

export async function measureLogins(): Promise<string> {
  const server = await startServer(createConfig({ 'data-dir': ':memory:', ...ANY_PORTS }));
  const callers = new RemoteProcess<Request>(fileURLToPath(import.meta.url));
  try {
    const address = (server.clientUrls[0] ?? '').replace('http://', '');
    const client = new Client(address, credentials.createInsecure());
    const options = { noPassword: false };
    await Promise.all(
      ['root', ...names].map((name) =>
        callOn(client, AuthDefinition, userAdd, { name, password: name, options, hashedPassword: '' }, 60_000),
      ),
    );
    await callOn(client, AuthDefinition, roleAdd, { name: 'root' });
    await callOn(client, AuthDefinition, userGrantRole, { user: 'root', role: 'root' });
    await callOn(client, AuthDefinition, authEnable, {});
    client.close();
    const lines = [];
    for (const kind of ['first', 'again', 'other', 'again', 'other'] as const) {
      const loop = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
      loop.enable();
      const perSecond = await callers.call<number>({ kind, address });
      loop.disable();
      const [p99, max] = [loop.percentile(99), loop.max].map((nanos) => (nanos / 1e6 - RESOLUTION_MS).toFixed(1));
      lines.push(`${kinds[kind]}: ${perSecond.toFixed(0)}/s; event loop delay: max ${max} ms, p99 ${p99} ms`);
    }
    return lines.join('\n');
  } finally {
    callers.end();
    await server.stop();
  }
}

/** Sends first logins all at once, and the other kinds at a fixed rate. Returns the calls per second. */
async function logIn({ kind, address }: Request): Promise<number> {
  const client = new Client(address, credentials.createInsecure());
  const startedAt = performance.now();
  const count = kind === 'first' ? USERS : PER_SECOND * SECONDS;
  const logins: Promise<unknown>[] = [];
  for (let number = 0; number < count; number += 1) {
    const name = names[number % USERS] ?? '';
    if (kind !== 'first') await delay(startedAt + (number / PER_SECOND) * 1_000 - performance.now());
    logins.push(
      kind === 'other'
        ? callOn(client, AuthDefinition, authStatus, {}, 60_000)
        : callOn(client, AuthDefinition, authenticate, { name, password: name }, 60_000),
    );
  }
  await Promise.all(logins);
  client.close();
  return count / ((performance.now() - startedAt) / 1_000);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) serve<Request>(logIn);
