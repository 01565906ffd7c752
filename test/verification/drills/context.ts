/** The environment of a drill: an empty StatefulSet, a DNS server, a client Service and an API server. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Load, type LoadReport } from './load.ts';
import { ApiServer } from './pods/api-server.ts';
import { ClientService } from './pods/client-service.ts';
import { GATEWAY } from './pods/isolation.ts';
import { NameServer } from './pods/name-server.ts';
import { readSetSpec, withArguments } from './pods/set-spec.ts';
import { StatefulSet } from './pods/stateful-set.ts';

const CLIENT_PORT = 2379;
const DNS_PORT = 53;

export class DrillContext {
  /** Temporary directory for the drill's volumes, logs and other files. */
  readonly folder: string;
  readonly #around: readonly { stop(): void }[];
  #load: Load | undefined;
  readonly set: StatefulSet;
  readonly seed: number;

  private constructor(folder: string, set: StatefulSet, seed: number, around: readonly { stop(): void }[]) {
    this.set = set;
    this.seed = seed;
    this.folder = folder;
    this.#around = around;
  }

  static async open(seed: number): Promise<DrillContext> {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-drill-'));
    const api = await ApiServer.start(folder, (path) => set.objectAt(path));
    const set = new StatefulSet(folder, await readSetSpec(), api);
    const names = await NameServer.start({ address: GATEWAY, port: DNS_PORT }, (name) => set.lookUp(name));
    const ready = (): readonly string[] => set.pods.filter(({ isReady }) => isReady).map(({ address }) => address);
    return new DrillContext(folder, set, seed, [api, names, await ClientService.start(CLIENT_PORT, ready)]);
  }

  /** Starts the pods, then starts the workload once they are ready. `changed` overrides flags of the manifest. */
  async begin(replicas = 3, ...changed: readonly string[]): Promise<Load> {
    await this.set.update(withArguments(this.set.spec, ...changed), replicas);
    return this.load();
  }

  /** Starts the workload on the running pods, and waits for its first write. */
  async load(): Promise<Load> {
    this.#load = await Load.start(this.set.endpoints, this.folder, this.seed);
    await this.#load.untilWritten();
    return this.#load;
  }

  /** Waits until all pods are ready, then stops the workload and checks it. A container restart is a violation. */
  async verify(): Promise<LoadReport> {
    if (this.#load === undefined) throw new Error('the drill has not begun');
    await this.set.untilReady();
    const load = this.#load;
    this.#load = undefined;
    const { pods } = this.set;
    const report = await load.stop(pods);
    const restarted = pods
      .filter(({ restarts }) => restarts > 0)
      .map(({ name, restarts }) => `pods: the container of ${name} restarted ${restarts} times`);
    return { ...report, violations: [...report.violations, ...restarted] };
  }

  async close({ keep }: { readonly keep: boolean }): Promise<void> {
    await this.#load?.abandon();
    await this.set.end();
    for (const one of this.#around) one.stop();
    if (keep) console.log(`  data and logs are in ${this.folder}`);
    else await rm(this.folder, { recursive: true });
  }
}
