/** A command's access to the cluster: an admin client, which connects even without a leader, and full SDK clients. */
import { setTimeout as delay } from 'node:timers/promises';
import { type Admin, type AdminClient, type Client, connect, createAdmin } from '../../client/index.ts';
import { toFailure } from '../core/failure.ts';
import type { Host } from '../core/host.ts';
import { oneLine } from '../../common/control-characters.ts';
import { CALLS_MAX } from '../core/pipeline.ts';
import type { Settings } from '../settings/settings.ts';
import { type Target, resolveTarget } from './target.ts';

/** How long an exiting command waits for the cluster to acknowledge that its clients have closed. */
const CLOSE_MS = 2_000;
const RETRY_PAUSE_MS = 500;
const ignore = (): void => undefined;
const SILENT = { debug: ignore, info: ignore, warn: ignore, error: ignore };

export interface ClientOptions {
  /** The prefix of the client's keys and locks. Default: the namespace of the command. */
  readonly namespace?: string | undefined;
  /** Aborts connecting. Default: the signal of the command. */
  readonly signal?: AbortSignal;
}

/** The cluster access that the views in ctl/inspect need. The web console provides it inside a member. */
export interface ClusterAccess extends Pick<Cluster, 'admin' | 'namespace' | 'client' | 'release'> {
  readonly target: Pick<Target, 'memberTimeoutMs'> & Partial<Pick<Target, 'tls'>>;
  /** Missing in the web console, which cannot dial other members. */
  readonly adminFor?: Cluster['adminFor'];
}

export class Cluster {
  readonly admin: Admin;
  readonly target: Target;
  /** The value of `--namespace`, or an empty string. */
  readonly namespace: string;
  readonly #signal: AbortSignal;
  readonly #host: Host;
  readonly #admins = new Map<string, AdminClient>();
  readonly #clients = new Set<Promise<Client>>();
  #bulkClient: Promise<Client | undefined> | undefined;

  private constructor(target: Target, host: Host, signal: AbortSignal, namespace: string) {
    this.namespace = namespace;
    this.target = target;
    this.#signal = signal;
    this.#host = host;
    this.admin = this.#adminNamed('main', target.addresses, target.auth);
    signal.addEventListener('abort', () => this.#closeAdmins(), { once: true });
  }

  static async open(settings: Settings, host: Host, signal: AbortSignal, namespace = ''): Promise<Cluster> {
    return new Cluster(await resolveTarget(settings, host), host, signal, namespace);
  }

  /** Returns an admin client for the given addresses. It is closed when the command ends or is interrupted. */
  adminFor(addresses: readonly string[], { isAnonymous = false }: { readonly isAnonymous?: boolean } = {}): Admin {
    return this.#adminNamed(
      `${isAnonymous} ${addresses.join()}`,
      addresses,
      isAnonymous ? undefined : this.target.auth,
    );
  }

  /** Reuses the client of `key`, so that `--watch` does not accumulate connections. */
  #adminNamed(key: string, addresses: readonly string[], auth: Target['auth']): Admin {
    const { tls, timeoutMs: timeout } = this.target;
    const admin = this.#admins.getOrInsertComputed(key, () =>
      createAdmin(addresses, { timeout, logger: SILENT, ...(tls && { tls }), ...(auth && { auth }) }),
    );
    if (this.#signal.aborted) admin.close();
    return admin;
  }

  /** Connects a new client, which is closed when the command ends. */
  client({ namespace = this.namespace, signal = this.#signal }: ClientOptions = {}): Promise<Client> {
    const { addresses, tls, auth, timeoutMs } = this.target;
    const printLine = (text: string): void => this.#host.printError(`quoratectl: ${oneLine(text)}\n`);
    const client = connect(addresses, {
      name: 'quoratectl',
      timeout: timeoutMs,
      connectTimeout: timeoutMs,
      signal,
      logger: { ...SILENT, warn: printLine, error: printLine },
      ...(tls !== undefined && { tls }),
      ...(auth !== undefined && { auth }),
      ...(namespace !== '' && { namespace }),
    });
    this.#clients.add(client);
    return client;
  }

  /**
   * Returns a client for `count` calls, because a call in a session takes far less CPU time than a unary call of `admin`.
   * Returns undefined for few calls, and if the session fails: a full cluster can refuse it.
   */
  async bulkClient(count: number): Promise<Client | undefined> {
    return count > CALLS_MAX ? (this.#bulkClient ??= this.client().catch(() => undefined)) : undefined;
  }

  /**
   * Connects a client for a long-running command. While the cluster is unavailable, it retries until `giveUpAt`, a
   * `performance.now()` value.
   */
  async clientWithRetry(signal: AbortSignal, giveUpAt = Infinity): Promise<Client> {
    for (let failures = 0; ; failures += 1) {
      try {
        return await this.client({ signal });
      } catch (error) {
        const { exit, message } = toFailure(error);
        if (signal.aborted || exit !== 'unavailable' || performance.now() >= giveUpAt) throw error;
        if (failures === 0) this.#host.printError(`quoratectl: waiting for the cluster: ${oneLine(message)}\n`);
      }
      await delay(RETRY_PAUSE_MS, undefined, { signal });
    }
  }

  /** Closes a client before the command ends, so that `--watch` does not accumulate connections. */
  async release(client: Promise<Client>): Promise<void> {
    this.#clients.delete(client);
    await (await client).close({ timeout: CLOSE_MS });
  }

  async close(): Promise<void> {
    const clients = await Promise.allSettled(this.#clients);
    const open = clients.flatMap((client) => (client.status === 'fulfilled' ? [client.value] : []));
    await Promise.all(open.map((client) => client.close({ timeout: CLOSE_MS })));
    this.#closeAdmins();
  }

  #closeAdmins(): void {
    for (const admin of this.#admins.values()) admin.close();
  }
}
