/** Runs the built `createClient` in its own process, against member processes that start later. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type MemberSpec, planMembers, requirePeer, startMember } from '../harness/etcd.ts';
import { type RunningProcess, startProcess } from '../harness/process.ts';

const client = resolve(import.meta.dirname, '../../dist/client/index.js');

/** Starts `code` with a `client` for three members that are not running yet. */
async function startEarly(options: object, code: string): Promise<[RunningProcess, readonly MemberSpec[]]> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-create-client-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const specs = await planMembers(3, folder);
  const source = `
    const { createClient } = await import(${JSON.stringify(client)});
    const logger = { debug() {}, info() {}, warn() {}, error: console.log };
    const client = createClient({ ...${JSON.stringify(options)}, logger });
    ${code}`;
  const program = await startProcess({
    command: process.execPath,
    args: ['--input-type=module', '-e', source],
    logFile: join(folder, 'program.log'),
    env: { QUORATE_ENDPOINTS: specs.map(({ endpoint }) => endpoint).join() },
  });
  onTestFinished(() => program.signal('SIGKILL'));
  return [program, specs];
}

describe.runIf(requirePeer('etcd 3.4', 'quorate'))('a process with a client from createClient', () => {
  it.each([
    ['quorate', 'loop'],
    ['quorate', 'worker'],
    ['etcd 3.4', 'loop'],
    ['etcd 3.4', 'worker'],
  ] as const)(
    'writes, watches and renews a lease when %s starts, with the renewer %s',
    async (server, leaseRenewer) => {
      const [program, specs] = await startEarly(
        { leaseRenewer, timeout: 120_000 },
        `const { channel } = await import('node:diagnostics_channel');
      const registered = client.registry('api').register({ address: 'a:1' });
      const written = client.kv.put('k', 'v', { ttl: 600_000 });
      const watched = client.watch('k', { from: 1 })[Symbol.asyncIterator]().next();
      for await (const { kind } of client.status()) if (kind === 'connectFailed') break;
      console.log(client.state);
      await new Promise((done) => channel('quorate:lease').subscribe(({ kind }) => kind === 'leaseRenewed' && done()));
      await Promise.all([registered, written]);
      console.log(client.isExactlyOnce, (await watched).value.kind, (await client.registry('api').instances()).ready.length);
      await client.close();`,
      );
      await expect.poll(() => program.logTail()).toBe('connecting');
      for (const spec of specs) {
        const member = await startMember(server, spec);
        onTestFinished(async () => {
          member.signal('SIGKILL');
          await member.exited;
        });
      }
      expect([await program.exited, program.logTail()]).toEqual([
        { code: 0, signal: null },
        `connecting\n${server === 'quorate'} events 1`,
      ]);
    },
  );

  it.each([
    ['at once', {}, ''],
    ['at once, with a renewer thread', { leaseRenewer: 'worker' }, ''],
    ['after a failed attempt', { leaseRenewer: 'worker' }, 'await client.status().next();'],
    ['after a failed login', { auth: { user: 'u', password: 'p' } }, 'await client.status().next();'],
  ])('exits if the client closes %s', async (_, options, wait) => {
    const [program] = await startEarly(
      options,
      `await client.cron('c', { rule: '* * * * *', timezone: 'UTC' }, () => {});
      const leading = client.election('e').lead(() => {}).catch((error) => error.code);
      ${wait}
      await client.close();
      console.log(await leading);`,
    );
    expect([await program.exited, program.logTail()]).toEqual([{ code: 0, signal: null }, 'CLOSED']);
  });
});
