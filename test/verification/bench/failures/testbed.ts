/** A new cluster of three members with default timeouts, each in its own network namespace. */
import { dirname, join } from 'node:path';
import type { ConnectOptions } from 'quorate';
import { Authority } from '../../../harness/certificates.ts';
import { type Cluster, type ClusterMember, withCluster } from '../../../harness/cluster.ts';
import type { MemberSpec } from '../../../harness/etcd.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';
import { secureArgs } from '../../../harness/secure-members.ts';
import { createNetwork, deleteNetwork } from '../../drills/pods/network.ts';
import { importSdk } from '../clients.ts';
import { dropPackets, SERVICE_ADDRESS } from './network.ts';
import type { Role, Subject } from './selection.ts';

/** The port of the measured clients. The harness has a second port, which is always plaintext. */
export const CLIENT_PORT = 2379;
const METRICS_PORT = 2381;
const ROOT = { user: 'root', password: 'benchmark' };

export const addressOf = ({ spec }: { readonly spec: MemberSpec }): string => spec.endpoint.replace(/:\d+$/, '');

export class Testbed {
  /** Consecutive clusters get different addresses, so that no ARP entry or connection of the last one applies. */
  static #subnet = 0;
  /** The TLS and login options that clients need. */
  security: Pick<ConnectOptions, 'tls'> & { readonly auth?: typeof ROOT } = {};
  readonly #cleanups: (() => unknown)[] = [];
  readonly subject: Subject;
  readonly cluster: Cluster;
  readonly authority: Authority | undefined;

  private constructor(subject: Subject, cluster: Cluster, authority: Authority | undefined) {
    this.subject = subject;
    this.cluster = cluster;
    this.authority = authority;
  }

  /** Runs `use` on a new cluster. With `isSecure`, the cluster has mutual TLS and authentication. */
  static async run<T>(subject: Subject, { isSecure = false }, use: (testbed: Testbed) => Promise<T>): Promise<T> {
    Testbed.#subnet = (Testbed.#subnet % 250) + 1;
    const addresses = [1, 2, 3].map((host) => `10.77.${Testbed.#subnet}.${host}`);
    for (const address of addresses) await createNetwork(address, address);
    const authority = isSecure ? new Authority() : undefined;
    authority?.issue('member', { san: ['127.0.0.1', SERVICE_ADDRESS, ...addresses].map((ip) => `IP:${ip}`).join() });
    const options = {
      program: subject.name === 'etcd' ? 'etcd' : 'quorate',
      main: join(subject.checkout, 'dist/server/quorate.cjs'),
      addresses,
      launcherOf: (spec: MemberSpec) => ['ip', 'netns', 'exec', addressOf({ spec })],
      argsOf: (spec: MemberSpec) => flagsOf(spec, authority),
    } as const;
    const result = await withCluster(options, async (cluster) => {
      const testbed = new Testbed(subject, cluster, authority);
      try {
        if (authority !== undefined) await testbed.#enableAuth(authority);
        return await use(testbed);
      } finally {
        await Promise.all(testbed.#cleanups.map(async (cleanUp) => cleanUp()));
        await dropPackets();
      }
    });
    for (const address of addresses) await deleteNetwork(address);
    return result;
  }

  get addresses(): string[] {
    return this.cluster.members.map(addressOf);
  }

  /** Returns the path of a temporary file, which is deleted with the cluster. */
  pathOf(name: string): string {
    return join(dirname(this.cluster.members[0]?.spec.logFile ?? ''), name);
  }

  /** Registers a function that runs before the cluster ends. */
  defer(cleanUp: () => unknown): void {
    this.#cleanups.push(cleanUp);
  }

  /** Starts a process that ends with the cluster. */
  async spawn(command: string, ...args: readonly string[]): Promise<RunningProcess> {
    const started = await startProcess({ command, args, logFile: this.pathOf(`${command}.log`) });
    this.defer(() => {
      started.signal('SIGKILL');
      return started.exited;
    });
    return started;
  }

  async memberWith(role: Role): Promise<ClusterMember> {
    const { leader, followers } = await this.cluster.untilSettled();
    return role === 'leader' ? leader : (followers[0] ?? leader);
  }

  /** Returns the number of watches that the member serves, from its metrics. */
  async watchesOn(member: ClusterMember): Promise<number> {
    const metrics = await (await fetch(`http://${addressOf(member)}:${METRICS_PORT}/metrics`)).text();
    return Number(/^etcd_debugging_mvcc_watcher_total (\d+)/m.exec(metrics)?.[1]);
  }

  async #enableAuth(authority: Authority): Promise<void> {
    const { members } = this.cluster;
    const client = await (await importSdk(this.subject)).connect(members.map(({ spec }) => spec.endpoint));
    await client.admin.users.add(ROOT.user, ROOT.password);
    await client.admin.users.grantRole(ROOT.user, 'root');
    await client.admin.auth.enable();
    await client.close({ timeout: 0 });
    for (const member of members) await member.client.logIn(ROOT.user, ROOT.password);
    const { cert, key } = authority.issue('client');
    this.security = { tls: { ca: authority.cert, cert, key }, auth: ROOT };
  }
}

function flagsOf(spec: MemberSpec, authority: Authority | undefined): readonly string[] {
  const url = `${authority === undefined ? 'http' : 'https'}://${addressOf({ spec })}:${CLIENT_PORT}`;
  return [
    ...(authority === undefined ? [] : secureArgs(spec, authority)),
    `--listen-client-urls=${url},http://${spec.endpoint}`,
    `--advertise-client-urls=${url}`,
    `--listen-metrics-urls=http://${addressOf({ spec })}:${METRICS_PORT}`,
  ];
}
