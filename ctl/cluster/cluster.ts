/** The cluster of a command: single calls for what is looked at, and a client for what is written or goes on. */
import { type Client, connect } from '@quorate/client';
import type { Host } from '../core/host.js';
import type { Settings } from '../settings/settings.js';
import { MemberCalls } from './member-calls.js';
import { type Target, targetOf } from './target.js';

/** At its end a command waits no longer for the cluster to hear of it. */
const CLOSE_MS = 2_000;

export interface ClientOptions {
  /** The prefix of the client's keys and locks. Default: the namespace of the command. */
  readonly namespace?: string | undefined;
  /** Ends the connecting. Default: with the command. */
  readonly signal?: AbortSignal;
}

export class Cluster {
  readonly calls: MemberCalls;
  readonly target: Target;
  /** The value of `--namespace`, or an empty string. */
  readonly namespace: string;
  readonly #signal: AbortSignal;
  readonly #host: Host;
  readonly #clients = new Set<Promise<Client>>();

  private constructor(target: Target, host: Host, signal: AbortSignal, namespace: string) {
    this.namespace = namespace;
    this.target = target;
    this.calls = new MemberCalls(target, signal);
    this.#signal = signal;
    this.#host = host;
  }

  static async open(settings: Settings, host: Host, signal: AbortSignal, namespace = ''): Promise<Cluster> {
    return new Cluster(await targetOf(settings, host), host, signal, namespace);
  }

  /** A new one. It is closed with the command. */
  client({ namespace = this.namespace, signal = this.#signal }: ClientOptions = {}): Promise<Client> {
    const { addresses, tls, auth, timeoutMs } = this.target;
    const say = (text: string): void => this.#host.printError(`quoratectl: ${text}\n`);
    const client = connect(addresses, {
      name: 'quoratectl',
      timeout: timeoutMs,
      connectTimeout: timeoutMs,
      signal,
      logger: { debug: () => undefined, info: () => undefined, warn: say, error: say },
      ...(tls !== undefined && { tls }),
      ...(auth !== undefined && { auth }),
      ...(namespace !== '' && { namespace }),
    });
    this.#clients.add(client);
    return client;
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
    this.calls.close();
  }
}
