/**
 * Emulates the StatefulSet controller with podManagementPolicy: Parallel. Volumes outlive their pods, and every new pod
 * gets a new IP address.
 */
import { execFile } from 'node:child_process';
import { chmod, chown, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { until } from '../../../harness/cluster.ts';
import { quorateMain } from '../../../harness/etcd.ts';
import type { ApiServer } from './api-server.ts';
import { CLUSTER_DOMAIN, GATEWAY, NAMESPACE } from './isolation.ts';
import { Pod } from './pod.ts';
import { environmentOf, type SetSpec } from './set-spec.ts';

const run = promisify(execFile);

const NAME = 'quorate';
const READY_TIMEOUT_MS = 120_000;
/** The last host number assigned. The gateway has number 1. */
let addresses = 1;

export class StatefulSet {
  readonly #folder: string;
  readonly #api: Pick<ApiServer, 'account' | 'environment'>;
  /** The pods by ordinal. `service` is the headless Service in the pod's DNS name. */
  readonly #pods = new Map<number, { readonly pod: Pod; readonly service: string }>();
  /** Ordinals of the pods that are being created and are not yet in `#pods`. */
  readonly #starting = new Set<number>();
  /** Ordinals of the pods that cannot be scheduled (Pending). */
  readonly #pending = new Set<number>();
  /** The ready pods. When no pod is ready, the previous list stays, so that clients get connection errors. */
  readonly endpoints: Pod[] = [];
  #spec: SetSpec;
  #replicas = 0;

  constructor(folder: string, spec: SetSpec, api: Pick<ApiServer, 'account' | 'environment'>) {
    this.#folder = folder;
    this.#spec = spec;
    this.#api = api;
  }

  get spec(): SetSpec {
    return this.#spec;
  }

  get pods(): readonly Pod[] {
    return [...this.#pods].sort(([a], [b]) => a - b).map(([, { pod }]) => pod);
  }

  pod(number: number): Pod {
    const found = this.#pods.get(number);
    if (found === undefined) throw new Error(`there is no pod ${number}`);
    return found.pod;
  }

  logOf(number: number): string {
    return join(this.#folder, `${nameOf(number)}.log`);
  }

  /** Resolves the DNS name of a pod or of the client Service. */
  lookUp(name: string): readonly string[] | undefined {
    const domain = `.${NAMESPACE}.svc.${CLUSTER_DOMAIN}`;
    if (name === `${NAME}${domain}`) return [GATEWAY];
    const found = [...this.#pods.values()].find(({ pod, service }) => name === `${pod.name}.${service}${domain}`);
    return found && [found.pod.address];
  }

  /** Returns the Kubernetes API object at `path`. */
  objectAt(path: string): object | undefined {
    if (path !== `/apis/apps/v1/namespaces/${NAMESPACE}/statefulsets/${NAME}`) return undefined;
    return { apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: NAME }, spec: { replicas: this.#replicas } };
  }

  /**
   * Sets the replica count. Resolves when the surplus pods are deleted and the missing pods have started, in parallel.
   */
  async scale(replicas: number): Promise<void> {
    this.#replicas = replicas;
    const surplus = [...this.#pods.keys()].filter((number) => number >= replicas);
    await Promise.all([...surplus.map((number) => this.#delete(number)), this.#createMissing()]);
  }

  /**
   * Performs a rolling update from the highest ordinal down. It waits for each replaced pod to be ready, and ignores
   * other pods that are not ready.
   */
  async update(spec: SetSpec, replicas: number = this.#replicas): Promise<void> {
    const old = [...this.#pods.keys()].filter((number) => number < replicas).sort((a, b) => b - a);
    this.#spec = spec;
    await this.scale(replicas);
    const added = [...this.#pods.keys()].filter((number) => !old.includes(number));
    await this.untilReady(added);
    for (const number of old) {
      await this.delete(number);
      await this.untilReady([number]);
    }
  }

  /** Emulates `kubectl delete pod`, plus `kubectl delete pvc` if `withVolume` is set. A new pod is created at once. */
  async delete(number: number, options: { readonly withVolume: boolean } = { withVolume: false }): Promise<void> {
    await this.#delete(number);
    if (options.withVolume) await this.loseVolume(number);
    await this.#createMissing();
  }

  /** Kills the pods, as a node failure does. Their replacements stay pending until `schedule` is called. */
  async lose(...numbers: readonly number[]): Promise<void> {
    for (const number of numbers) this.#pending.add(number);
    await Promise.all(
      numbers.map(async (number) => {
        await this.pod(number).kill();
        this.#pods.delete(number);
      }),
    );
  }

  /** Starts pods that `lose` or `hold` left pending. */
  async schedule(...numbers: readonly number[]): Promise<void> {
    for (const number of numbers) this.#pending.delete(number);
    await this.#createMissing();
  }

  /** Keeps pods that have not started yet pending until `schedule` is called. */
  hold(...numbers: readonly number[]): void {
    for (const number of numbers) this.#pending.add(number);
  }

  /** Deletes the volume of a pod that is not running. */
  async loseVolume(number: number): Promise<void> {
    await rm(this.#volumeOf(number), { recursive: true, force: true });
  }

  /** Restores a backup into the volume of a pod that is not running, with that pod's flags. */
  async restore(number: number, backup: string): Promise<void> {
    const { securityContext, containers } = this.#spec.template.spec;
    const [container] = containers;
    const volume = await this.#makeVolume(number);
    const args = [quorateMain, 'restore', backup, ...container.args, `--data-dir=${volume}/data`];
    const env = { ...process.env, ...environmentOf(container, nameOf(number)) };
    await run(process.execPath, args, { env });
    await run('chown', ['-R', `${securityContext.runAsUser}:${securityContext.runAsGroup}`, `${volume}/data`]);
  }

  /** Waits until the pods with the given ordinals are ready; by default, all replicas. */
  async untilReady(numbers?: readonly number[], timeoutMs = READY_TIMEOUT_MS): Promise<void> {
    const wanted = numbers ?? Array.from({ length: this.#replicas }, (_, number) => number);
    await until(`pods ${wanted.join(', ')} to be ready`, timeoutMs, async () =>
      wanted.every((number) => this.#pods.get(number)?.pod.isReady === true) ? true : undefined,
    );
  }

  async end(): Promise<void> {
    await Promise.all(this.pods.map((pod) => pod.kill()));
    this.#pods.clear();
  }

  async #createMissing(): Promise<void> {
    const numbers = Array.from({ length: this.#replicas }, (_, number) => number);
    const taken = [this.#pods, this.#starting, this.#pending];
    const missing = numbers.filter((number) => !taken.some((some) => some.has(number)));
    await Promise.all(missing.map((number) => this.#create(number)));
  }

  async #create(number: number): Promise<void> {
    const { serviceName, template } = this.#spec;
    this.#starting.add(number);
    const volume = await this.#makeVolume(number);
    addresses += 1;
    const { account, environment } = this.#api;
    const pod = await Pod.start({
      name: nameOf(number),
      address: `${GATEWAY.split('.', 2).join('.')}.${addresses >> 8}.${addresses & 255}`,
      spec: template.spec,
      volume,
      logFile: this.logOf(number),
      account,
      environment,
      onReadiness: () => this.#publish(),
    });
    this.#pods.set(number, { pod, service: serviceName });
    this.#starting.delete(number);
  }

  async #delete(number: number): Promise<void> {
    await this.pod(number).delete();
    this.#pods.delete(number);
  }

  #publish(): void {
    const ready = this.pods.filter(({ isReady }) => isReady);
    if (ready.length > 0) this.endpoints.splice(0, this.endpoints.length, ...ready);
  }

  async #makeVolume(number: number): Promise<string> {
    const volume = this.#volumeOf(number);
    await mkdir(volume, { recursive: true });
    await chown(volume, 0, this.#spec.template.spec.securityContext.fsGroup);
    await chmod(volume, 0o2770);
    return volume;
  }

  #volumeOf(number: number): string {
    return join(this.#folder, `data-${nameOf(number)}`);
  }
}

function nameOf(number: number): string {
  return `${NAME}-${number}`;
}
