/** Three members with default timeouts and mutual TLS, the processes of their clients, and an optional TCP proxy. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Authority } from '../../../harness/certificates.ts';
import { type Cluster, withCluster } from '../../../harness/cluster.ts';
import type { MemberSpec } from '../../../harness/etcd.ts';
import { freePort } from '../../../harness/ports.ts';
import type { RunningProcess } from '../../../harness/process.ts';
import { RemoteProcess } from '../../../harness/remote-process.ts';
import { secureArgs } from '../../../harness/secure-members.ts';
import { addUsers, USER } from '../auth.ts';
import { untilListening } from '../failures/proxies.ts';
import type { Subject } from '../failures/selection.ts';
import type { ClientCounts, ClientRequest } from './client-process.ts';
import { spawnHaproxy } from './haproxy.ts';
import type { FleetTarget } from './instances.ts';
import type { ProxyRequest } from './proxy-process.ts';

const PROCESSES = 4;
/** The number of clients that a process starts at once. */
const BATCH = 4;
/** A larger fleet prints its progress at each multiple of this number, which shows where a start stalls. */
const PROGRESS_CLIENTS = 1_000;

export interface FleetSettings {
  readonly subject: Subject;
  readonly clients: number;
  readonly hasLogin: boolean;
  /** Whether the clients use TLS. The peers always do. */
  readonly hasTls: boolean;
  readonly hasProxy: boolean;
  /** Whether the proxy is HAProxy instead of the benchmark's own. */
  readonly usesHaproxy: boolean;
  readonly ttlSeconds: number;
  readonly outageGraceMs: number | undefined;
  /** Node.js flags for Quorate's members and the client processes. */
  readonly nodeArgs: readonly string[];
}

export class Fleet {
  readonly #processes: readonly RemoteProcess<ClientRequest>[];
  #proxy: RemoteProcess<ProxyRequest> | undefined;
  #haproxy: RunningProcess | undefined;
  readonly settings: FleetSettings;
  readonly cluster: Cluster;
  private readonly target: FleetTarget;
  private readonly proxyRequest: ProxyRequest;
  private readonly folder: string;

  private constructor(
    settings: FleetSettings,
    cluster: Cluster,
    target: FleetTarget,
    proxyRequest: ProxyRequest,
    folder: string,
  ) {
    this.settings = settings;
    this.cluster = cluster;
    this.target = target;
    this.proxyRequest = proxyRequest;
    this.folder = folder;
    const file = join(import.meta.dirname, 'client-process.ts');
    this.#processes = Array.from({ length: PROCESSES }, () => new RemoteProcess(file, settings.nodeArgs));
  }

  /** Runs `use` on a new cluster, whose clients have not started yet. */
  static async run(settings: FleetSettings, use: (fleet: Fleet) => Promise<void>): Promise<void> {
    const { subject, hasLogin, hasProxy, hasTls, nodeArgs } = settings;
    const scheme = hasTls ? 'https' : 'http';
    const authority = new Authority();
    const [, { cert, key }] = [authority.issue('member'), authority.issue('client')];
    const [port, memberPorts] = [await freePort(), [await freePort(), await freePort(), await freePort()]];
    const argsOf = (spec: MemberSpec): readonly string[] => {
      const own = memberPorts.at(Number(spec.name.at(-1)) - 1);
      return [
        // The harness uses the plaintext port.
        ...secureArgs(spec, authority, `http://${spec.endpoint},${scheme}://127.0.0.1:${own}`),
        `--advertise-client-urls=${scheme}://127.0.0.1:${hasProxy ? port : own}`,
      ];
    };
    const target: FleetTarget = {
      subject,
      ttlSeconds: settings.ttlSeconds,
      outageGraceMs: settings.outageGraceMs,
      endpoints: (hasProxy ? [port] : memberPorts).map((each) => `127.0.0.1:${each}`),
      tls: hasTls ? { ca: authority.cert, cert, key } : undefined,
      auth: hasLogin ? USER : undefined,
    };
    const program =
      subject.name === 'etcd'
        ? ({ program: 'etcd', extraArgs: [signedTokensFlag(authority.folder)] } as const)
        : ({ program: 'quorate', main: join(subject.checkout, 'dist/server/quorate.cjs'), nodeArgs } as const);
    // A killed process would write no CPU profile.
    const isProfiled = nodeArgs.length > 0;
    await withCluster({ ...program, argsOf }, async (cluster) => {
      if (hasLogin) await addUsers((await cluster.untilLeadership()).leader.spec.endpoint);
      const fleet = new Fleet(settings, cluster, target, { kind: 'restart', port, memberPorts }, authority.folder);
      try {
        if (hasProxy) await fleet.restartProxy();
        await Promise.all(fleet.#processes.map((child) => child.call({ kind: 'add', target, numbers: [] })));
        await use(fleet);
      } finally {
        fleet.#haproxy?.signal('SIGKILL');
        for (const child of [...fleet.#processes, fleet.#proxy]) child?.end(isProfiled ? 'SIGTERM' : 'SIGKILL');
      }
      if (isProfiled) await Promise.all(cluster.members.map((member) => member.stop()));
    });
  }

  async startClients(): Promise<void> {
    const left = Array.from({ length: this.settings.clients }, (_, number) => number);
    const startMs = performance.now();
    let started = 0;
    await Promise.all(
      this.#processes.map(async (child) => {
        while (left.length > 0) {
          await child
            .call({ kind: 'add', target: this.target, numbers: left.splice(0, BATCH) })
            .catch((cause: unknown) => {
              throw new Error(`the start failed after ${started} clients`, { cause });
            });
          started += BATCH;
          if (started % PROGRESS_CLIENTS === 0 && left.length > 0)
            console.error(`${started} clients started after ${((performance.now() - startMs) / 1_000).toFixed(0)} s`);
        }
      }),
    );
  }

  /** Gives the harness's connections new tokens. */
  async logIn(): Promise<void> {
    if (this.settings.hasLogin) for (const { client } of this.cluster.members) await client.logIn('root', 'root');
  }

  /** Returns the sums over all client processes. */
  async count(revision = 0): Promise<ClientCounts> {
    const all = await Promise.all(
      this.#processes.map((child) => child.call<ClientCounts>({ kind: 'count', revision })),
    );
    const total = { watches: 0, lost: 0, atRisk: 0, connections: 0, openConnections: 0, cpuMs: 0, bytes: 0 };
    for (const name of Object.keys(total) as (keyof ClientCounts)[])
      for (const counts of all) total[name] += counts[name];
    return total;
  }

  async restartProxy(): Promise<void> {
    if (this.settings.usesHaproxy) {
      this.#haproxy?.signal('SIGKILL');
      await this.#haproxy?.exited;
      this.#haproxy = await spawnHaproxy(this.proxyRequest, this.folder);
      return untilListening(this.#haproxy, this.proxyRequest.port);
    }
    this.#proxy ??= new RemoteProcess(join(import.meta.dirname, 'proxy-process.ts'));
    await this.#proxy.call(this.proxyRequest);
  }
}

/** Makes etcd sign its tokens, as Quorate does. A restart would invalidate its default tokens. */
function signedTokensFlag(folder: string): string {
  const file = join(folder, 'token.key');
  writeFileSync(file, randomBytes(32));
  return `--auth-token=jwt,priv-key=${file},sign-method=HS256,ttl=1h`;
}
