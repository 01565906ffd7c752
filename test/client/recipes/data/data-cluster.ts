/** A cluster on virtual time with two clients under a namespace, for the tests of primitives and data recipes. */
import type { Client, ConnectOptions } from '../../../../client/index.js';
import { seededRandom } from '../../../../server/lib/random.js';
import { SdkCluster, SLOW_TICKS } from '../../sdk-cluster.js';

export class DataCluster extends SdkCluster {
  #clients = 0;

  /** Only `client` is affected by `cutOff`. */
  static async open(
    size = 1,
    ticks = size === 1 ? {} : SLOW_TICKS,
  ): Promise<{ cluster: DataCluster; client: Client; other: Client }> {
    const cluster = new DataCluster(size, ticks);
    await cluster.startAll();
    return { cluster, client: await cluster.another({ transport: cluster.network }), other: await cluster.another() };
  }

  another(options: ConnectOptions = {}): Promise<Client> {
    this.#clients += 1;
    return this.connect({ namespace: 'app/', transport: this.quiet, random: seededRandom(this.#clients), ...options });
  }

  cutOff(): void {
    this.network.fault = () => 'cutBefore';
    for (const address of this.addresses) this.network.cut(address);
  }

  reconnect(): void {
    this.network.fault = () => 'none';
  }

  /** Runs `work` and resolves with its error. */
  errorOf(work: Promise<unknown>): Promise<unknown> {
    return this.run(work.catch((error: unknown) => error));
  }
}
