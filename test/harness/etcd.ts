/**
 * Starts cluster members as real processes on loopback: either Quorate or, with the same flags, etcd. It manages only
 * the processes, their directories and their logs.
 */
import { accessSync, constants, existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll } from 'vitest';
import { freePort } from './ports.ts';
import { type RunningProcess, startProcess } from './process.ts';
import { RawClient } from './raw-client.ts';
import { needsInstalled } from './requirements.ts';
import { isNightly } from './seed.ts';

/** `etcd` is the reference release, 3.5. `etcd 3.4` is the program on the PATH. */
export type Program = 'etcd' | 'etcd 3.4' | 'quorate';

/**
 * The program that the conformance suites test. QUORATE_TARGET=etcd selects etcd, to validate the suites themselves.
 */
export const targetProgram: 'etcd' | 'quorate' = process.env['QUORATE_TARGET'] === 'etcd' ? 'etcd' : 'quorate';

/** Whether `test:all` is repeating a suite in the project `grpc-js`. Tests that add nothing about the transport are left out then. */
export const isRepeatedOnGrpcJs = process.env['QUORATE_GRPC_SERVER'] === 'grpc-js' && !isNightly;

/** The bundled server entry point of the current build, as it is published. */
export const quorateMain: string = resolve(import.meta.dirname, '../../dist/server/quorate.cjs');
/** Node.js flags that make a member cheaper to start. Benchmarks, drills and the nightly search run it as published. */
export const quickStartArgs: readonly string[] =
  process.env['VITEST'] === 'true' && !isNightly
    ? ['--require', join(import.meta.dirname, 'short-lived-member.cjs')]
    : [];
const servingTimeoutMs = 60_000;
const retryPauseMs = 20;
const startTimeoutMs = servingTimeoutMs + 30_000;

/** An encoded linearizable Range request for the key "health", which succeeds only if the member has a leader. */
const healthRange = Buffer.from('\x0a\x06health', 'latin1');

const cacheFolder = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'quorate');
/** The directory where `scripts/newer-etcd.sh` installs etcd, etcdctl and etcdutl of a newer Debian release. */
export const newerEtcdFolder = join(cacheFolder, 'etcd-3.5');
/** The directory where `scripts/conda-tool.sh` installs kube-apiserver. */
export const kubernetesFolder = join(cacheFolder, 'kubernetes-1.34');
/** The program that `scripts/conda-tool.sh actionlint` installs. */
export const actionlint = join(cacheFolder, 'actionlint-1.7/actionlint');
/** The program that `scripts/conda-tool.sh coredns` installs. */
export const coredns = join(cacheFolder, 'coredns-1.8/coredns');
/** The program that `scripts/conda-tool.sh nginx` installs. */
export const nginx = join(cacheFolder, 'nginx-1.30/nginx');

/** The command that starts each release of etcd. */
export const etcdCommands = { etcd: join(newerEtcdFolder, 'etcd'), 'etcd 3.4': 'etcd' } as const;

/** The programs that suites require, and how to get each. `etcd 3.5` stands for all of `newerEtcdFolder`. */
const SOURCES = {
  actionlint: 'scripts/conda-tool.sh actionlint',
  chromium: 'Debian: chromium',
  coredns: 'scripts/conda-tool.sh coredns',
  etcd: 'scripts/newer-etcd.sh',
  'etcd 3.4': 'Debian: etcd-server',
  'etcd 3.5': 'scripts/newer-etcd.sh',
  etcdctl: 'Debian: etcd-client',
  'kube-apiserver': 'scripts/conda-tool.sh kube-apiserver',
  nginx: 'scripts/conda-tool.sh nginx',
  promtool: 'Debian: prometheus',
  quorate: 'npm run build',
  strace: 'Debian: strace',
} as const;

export type Needed = keyof typeof SOURCES;

/**
 * Returns whether all named programs are installed, for `describe.skipIf(!requirePeer('etcd'))`. With QUORATE_CI=1 it
 * throws for a missing program instead, so that CI never skips a suite silently.
 */
export function requirePeer(...names: readonly Needed[]): boolean {
  const missing = names.filter((name) => !isInstalled(name));
  const sources = missing.map((name) => SOURCES[name]);
  return needsInstalled(`${missing.join(', ')} (${sources.join('; ')})`, missing.length === 0);
}

function isInstalled(name: Needed): boolean {
  if (name === 'quorate') return existsSync(quorateMain);
  if (name === 'etcd' || name === 'etcd 3.5') return isExecutable(etcdCommands.etcd);
  if (name === 'actionlint') return isExecutable(actionlint);
  if (name === 'coredns') return isExecutable(coredns);
  if (name === 'nginx') return isExecutable(nginx);
  if (name === 'kube-apiserver') return isExecutable(join(kubernetesFolder, name));
  const command = name === 'etcd 3.4' ? etcdCommands[name] : name;
  return (process.env['PATH'] ?? '').split(delimiter).some((folder) => isExecutable(join(folder, command)));
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

export interface MemberSpec {
  readonly name: string;
  readonly dataDir: string;
  readonly logFile: string;
  /** The host:port on which the member listens for clients. */
  readonly endpoint: string;
  /** The advertised client host:port, which differs from `endpoint` only behind a proxy. */
  readonly advertised: string;
  readonly peerListenUrl: string;
  /** The advertised peer URL, which differs from `peerListenUrl` only behind a proxy. */
  readonly peerUrl: string;
  /** The value of --initial-cluster: name=peerUrl for each initial member. */
  readonly initialCluster: string;
}

/** Hooks that put a proxy in front of each member. Each maps the listening host:port to the one to advertise. */
export interface Detours {
  readonly forClients?: (endpoint: string) => Promise<string>;
  readonly forPeers?: (endpoint: string) => Promise<string>;
}

const straight = async (endpoint: string): Promise<string> => endpoint;

/** Allocates names, ports and directories under `root` for `count` initial members. It starts only their proxies. */
export async function planMembers(
  count: number,
  root: string,
  { forClients = straight, forPeers = straight }: Detours = {},
  addresses: readonly string[] = [],
): Promise<readonly MemberSpec[]> {
  const named = [];
  for (let number = 1; number <= count; number += 1) {
    const address = addresses[number - 1] ?? '127.0.0.1';
    const peerEndpoint = `${address}:${await freePort()}`;
    const endpoint = `${address}:${await freePort()}`;
    named.push({
      name: `m${number}`,
      peerListenUrl: `http://${peerEndpoint}`,
      peerUrl: `http://${await forPeers(peerEndpoint)}`,
      endpoint,
      advertised: await forClients(endpoint),
    });
  }
  const initialCluster = named.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
  return named.map((member) => ({
    ...member,
    initialCluster,
    dataDir: join(root, member.name),
    logFile: join(root, `${member.name}.log`),
  }));
}

/** Returns the member's command-line flags, which are the same for etcd and Quorate. */
export function memberArguments(spec: MemberSpec): readonly string[] {
  return Object.entries({
    name: spec.name,
    'data-dir': spec.dataDir,
    'listen-client-urls': `http://${spec.endpoint}`,
    'advertise-client-urls': `http://${spec.advertised}`,
    'listen-peer-urls': spec.peerListenUrl,
    'initial-advertise-peer-urls': spec.peerUrl,
    'initial-cluster': spec.initialCluster,
    'initial-cluster-state': 'new',
    'heartbeat-interval': '100',
    'election-timeout': '1000',
  }).flatMap(([flag, value]) => [`--${flag}`, value]);
}

/** Starts or restarts a member's process, without waiting for readiness. */
export function startMember(
  program: Program,
  spec: MemberSpec,
  extraArgs: readonly string[] = [],
): Promise<RunningProcess> {
  const flags = [...memberArguments(spec), ...extraArgs];
  const { logFile } = spec;
  if (program !== 'quorate') return startProcess({ command: etcdCommands[program], args: flags, logFile });
  // The project `grpc-js` selects the gRPC server with this variable.
  const env = { QUORATE_GRPC_SERVER: process.env['QUORATE_GRPC_SERVER'] };
  return startProcess({ command: process.execPath, args: [...quickStartArgs, quorateMain, ...flags], logFile, env });
}

/** Resolves when the member serves a linearizable read. On exit or timeout, it rejects with the end of the log. */
export async function untilServing(member: RunningProcess, endpoint: string): Promise<void> {
  const client = new RawClient(endpoint);
  const deadline = Date.now() + servingTimeoutMs;
  try {
    while (member.exit() === undefined && Date.now() < deadline) {
      const attempt = client.connect(new Date(deadline)).then(
        () => client.call('/etcdserverpb.KV/Range', healthRange, deadline - Date.now()),
        () => undefined,
      );
      const answer = await Promise.race([attempt, member.exited.then(() => undefined)]);
      if (answer?.ok === true) return;
      await delay(retryPauseMs);
    }
  } finally {
    client.close();
  }
  const exit = member.exit();
  const state = exit === undefined ? 'does not serve' : `exited with ${exit.code ?? exit.signal}`;
  throw new Error(`the member at ${endpoint} ${state}; the end of its log:\n${member.logTail()}`);
}

export interface Member {
  readonly spec: MemberSpec;
  readonly process: RunningProcess;
}

export interface Members {
  readonly program: Program;
  /** Sorted by name. A restart replaces the member's element with a new object that has the same spec. */
  readonly members: readonly Member[];
  /** The client host:port of every member. */
  readonly endpoints: readonly string[];
  /** Kills the member at the zero-based `index` with SIGKILL, restarts it on its data, and waits until it serves. */
  restart(index: number): Promise<void>;
  /** Stops the processes and removes logs and data. With `keep`, they remain and their path is printed to stderr. */
  stop(options?: { readonly keep: boolean }): Promise<void>;
}

/** Bootstraps a cluster of `count` members and waits until all of them serve requests. */
export async function startMembers(
  program: Program,
  count: number,
  extraArgs: readonly string[] = [],
): Promise<Members> {
  const root = await mkdtemp(join(tmpdir(), `quorate-test-${program}-`));
  const specs = await planMembers(count, root);
  const start = async (spec: MemberSpec): Promise<Member> => {
    return { spec, process: await startMember(program, spec, extraArgs) };
  };
  const members = await Promise.all(specs.map(start));
  const stop = async (options?: { readonly keep: boolean }): Promise<void> => {
    await Promise.all(members.map((member) => member.process.stop()));
    if (options?.keep === true) console.error(`logs and data kept: ${root}`);
    else await rm(root, { recursive: true, force: true });
  };
  try {
    await Promise.all(members.map((member) => untilServing(member.process, member.spec.endpoint)));
  } catch (error) {
    await stop({ keep: true });
    throw error;
  }
  return {
    program,
    members,
    endpoints: specs.map((spec) => spec.endpoint),
    async restart(index) {
      const member = members[index];
      if (member === undefined) throw new Error(`there is no member ${index}`);
      member.process.signal('SIGKILL');
      await member.process.exited;
      const again = await start(member.spec);
      members[index] = again;
      await untilServing(again.process, member.spec.endpoint);
    },
    stop,
  };
}

/** Registers hooks that run one cluster for all tests of the calling suite. Logs and data are kept if a test fails. */
export function useMembers(program: Program, count: number, extraArgs: readonly string[] = []): () => Members {
  let cluster: Members | undefined;
  let hasFailure = false;
  beforeAll(async () => {
    cluster = await startMembers(program, count, extraArgs);
  }, startTimeoutMs);
  afterEach(({ task }) => {
    hasFailure ||= task.result?.state === 'fail';
  });
  afterAll(async () => {
    // A graceful shutdown of all members at once waits seconds for a leadership transfer that cannot succeed.
    for (const member of cluster?.members ?? []) member.process.signal('SIGKILL');
    await cluster?.stop({ keep: hasFailure });
  }, startTimeoutMs);
  return () => {
    if (cluster === undefined) throw new Error('the members start in beforeAll: access them only inside a test');
    return cluster;
  };
}
