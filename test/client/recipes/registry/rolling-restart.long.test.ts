/**
 * A gRPC client and `dig` follow a service of real processes through rolling restarts. Only `npm run test:nightly` runs it.
 * It needs CoreDNS (`scripts/conda-tool.sh coredns`) and `dig`. QUORATE_RUNS sets the number of replaced instances.
 */
import { execFile } from 'node:child_process';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import * as grpc from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect, registerResolver } from '../../../../client/index.ts';
import { until } from '../../../harness/cluster.ts';
import { useMembers } from '../../../harness/etcd.ts';
import { freePort } from '../../../harness/ports.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';
import { runs } from '../../../harness/seed.ts';
import { needsNightly } from '../../../harness/requirements.ts';
import { compileProgram } from '../../compile-program.ts';
import { runCoreDns } from './coredns.ts';
import { NameClient } from './name-service.ts';

const run = promisify(execFile);
const INSTANCES = 3;
const REPLACEMENTS = runs({ always: 0, nightly: 30 });
const CALLERS = 8;
const DOMAIN = 'names.example.test';
const WAIT_MS = 60_000;

/**
 * CoreDNS builds the target of an SRV record from the key without its first segment, so the plugin's `path` must be one
 * segment. With a namespace, that segment is the namespace itself.
 */
const SETUPS = [
  { namespace: '', dns: { name: DOMAIN }, pluginPath: '/skydns' },
  { namespace: '/app', dns: { name: DOMAIN, path: '/' }, pluginPath: '/app' },
] as const;

interface Instance {
  readonly id: string;
  readonly host: string;
  readonly port: string;
  readonly process: RunningProcess;
}

/** Returns the sorted answers to a query. */
type Dig = (name: string, type: 'A' | 'SRV') => Promise<readonly string[]>;

async function startUntilTestEnds(command: string, args: readonly string[], logFile: string): Promise<RunningProcess> {
  const started = await startProcess({ command, args, logFile });
  onTestFinished(async () => {
    started.signal('SIGKILL');
    await started.exited;
  });
  return started;
}

function untilLogged(source: RunningProcess, pattern: RegExp): Promise<RegExpExecArray> {
  return until(`${pattern} in ${source.logFile}`, WAIT_MS, async () => {
    if (source.exit() !== undefined) throw new Error(`the process exited:\n${source.logTail()}`);
    return pattern.exec(source.logTail()) ?? undefined;
  });
}

async function startCoreDns(folder: string, endpoint: string, pluginPath: string): Promise<Dig> {
  const port = await freePort();
  const corefile = join(folder, `Corefile-${port}`);
  const plugin = ['etcd {', `path ${pluginPath}`, `endpoint http://${endpoint}`, '}'];
  await runCoreDns(corefile, [`example.test:${port} {`, 'bind 127.0.0.1', 'errors', ...plugin, '}'].join('\n'));
  return async (name, type) => {
    const { stdout } = await run('dig', ['-r', '@127.0.0.1', '-p', String(port), '+short', name, type]);
    return stdout.split('\n').filter(Boolean).sort();
  };
}

/** CoreDNS reads the store for each query, so its answers must be correct without a retry. */
async function expectRecords(dig: Dig, ready: readonly Instance[]): Promise<void> {
  expect(await dig(DOMAIN, 'A')).toEqual(ready.map(({ host }) => host).sort());
  // An SRV answer is `PRIORITY WEIGHT PORT TARGET`.
  const services = (await dig(DOMAIN, 'SRV')).map((answer) => answer.split(' ').slice(2).join(' '));
  expect(services.sort()).toEqual(ready.map(({ id, port }) => `${port} ${id}.${DOMAIN}.`).sort());
  for (const { id, host } of ready) expect(await dig(`${id}.${DOMAIN}`, 'A')).toEqual([host]);
}

/** Calls the service continuously, without retries or `waitForReady`. */
class Traffic {
  /** The name of the instance that handled each call, in the order of the responses. */
  readonly names: string[] = [];
  readonly failures: string[] = [];
  readonly #channel = new NameClient('quorate:///names');
  #isStopped = false;
  readonly #callers = Array.from({ length: CALLERS }, () => this.#repeat());

  /** Waits until a series of new calls reaches all of `ready`, and no other instance. */
  async untilOnly(ready: readonly Instance[]): Promise<void> {
    const [first, series] = [this.names.length, 4 * CALLERS];
    const reached = (): string[] => [...new Set(this.names.slice(first + series).slice(-series))].sort();
    await expect.poll(() => this.names.length).toBeGreaterThan(first + 2 * series);
    await expect.poll(reached).toEqual(ready.map(({ id }) => id).sort());
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#callers);
    this.#channel.close();
  }

  async #repeat(): Promise<void> {
    while (!this.#isStopped) {
      await this.#channel.getName().then(
        (name) => this.names.push(name),
        (error: unknown) => this.failures.push(String(error)),
      );
    }
  }
}

describe.runIf(needsNightly())('a rolling restart of a service', () => {
  const members = useMembers('quorate', 1);

  it.each(SETUPS)('fails no gRPC call, and CoreDNS (path $pluginPath) lists ready instances', async (setup) => {
    const { namespace, dns, pluginPath } = setup;
    const { endpoint = '', logFile = '' } = members().members[0]?.spec ?? {};
    const program = compileProgram(join(import.meta.dirname, 'instance-program.ts'));
    const dig = await startCoreDns(dirname(logFile), endpoint, pluginPath);
    const client = await connect(endpoint, { ...(namespace !== '' && { namespace }) });
    onTestFinished(() => client.close());
    registerResolver(grpc, client);

    const ready: Instance[] = [];
    let started = 0;
    const startInstance = async (): Promise<void> => {
      started += 1;
      // Each instance has its own loopback address, so that the A records differ.
      const [id, host] = [`instance-${started}`, `127.0.0.${2 + (started % 250)}`];
      const args = [program, endpoint, id, host, namespace, JSON.stringify(dns)];
      const child = await startUntilTestEnds(process.execPath, args, join(dirname(logFile), `${pluginPath}-${id}.log`));
      const [, port = ''] = await untilLogged(child, /^[\d.]+:(\d+)$/m);
      ready.push({ id, host, port, process: child });
    };
    while (ready.length < INSTANCES) await startInstance();
    const traffic = new Traffic();
    onTestFinished(() => traffic.stop());
    const expectFollowed = async (): Promise<void> => {
      await expectRecords(dig, ready);
      await traffic.untilOnly(ready);
      expect(traffic.failures).toEqual([]);
    };
    await expectFollowed();

    for (let step = 0; step < REPLACEMENTS; step += 1) {
      const old = ready.shift()?.process;
      if (old === undefined) throw new Error('no instance is ready');
      // Every second instance keeps running after its drain. The others stop at once, possibly before the client notices.
      if (step % 2 === 0) {
        old.signal('SIGUSR2');
        await untilLogged(old, /^drained$/m);
        await expectFollowed();
      }
      expect(await old.stop(), old.logTail()).toEqual({ code: 0, signal: null });
      await expectFollowed();
      await startInstance();
      await expectFollowed();
    }
    await traffic.stop();
    console.log(JSON.stringify({ pluginPath, replacements: REPLACEMENTS, calls: traffic.names.length }));
    expect([traffic.failures, new Set(traffic.names).size]).toEqual([[], started]);
  });
});
