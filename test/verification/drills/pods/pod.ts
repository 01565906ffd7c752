/**
 * Emulates the kubelet for one pod: a network namespace, a volume, and a container that is probed and is restarted
 * whenever it exits, until the pod is deleted.
 */
import { MemberClient } from '../../../harness/cluster-client.ts';
import { quorateMain } from '../../../harness/etcd.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';
import { createNetwork, deleteNetwork } from './network.ts';
import { probeResults, pause } from './probing.ts';
import { type Container, environmentOf, type PodSpec, portOf, type Probe } from './set-spec.ts';

/** Starts the container. Its mounts are private and disappear when its process exits. */
const START_CONTAINER = `set -e
volume=$1 path=$2 account=$3 user=$4 group=$5
shift 5
mount -t tmpfs tmpfs "$(dirname "$path")"
mkdir "$path"
mount --bind "$volume" "$path"
mount -t tmpfs tmpfs /run
if [ -n "$account" ]; then
  mkdir -p /run/secrets/kubernetes.io/serviceaccount
  mount --bind "$account" /run/secrets/kubernetes.io/serviceaccount
fi
exec setpriv --reuid="$user" --regid="$group" --clear-groups --no-new-privs --bounding-set=-all --inh-caps=-all -- "$@"`;

const FIRST_BACKOFF_SECONDS = 10;
const BACKOFF_SECONDS_MAX = 300;

export interface PodOptions {
  readonly name: string;
  /** The pod's IP address, which is never reused. */
  readonly address: string;
  readonly spec: PodSpec;
  /** The host directory that backs the pod's volume. */
  readonly volume: string;
  /** The log file, shared by all successive pods of this name. */
  readonly logFile: string;
  /** The directory with the service account credentials. */
  readonly account: string;
  readonly environment: Readonly<Record<string, string>>;
  readonly onReadiness: () => void;
}

export class Pod {
  readonly client: MemberClient;
  readonly clientUrl: string;
  readonly #options: PodOptions;
  readonly #container: Container;
  readonly #deleted = new AbortController();
  #process: RunningProcess;
  #isReady = false;
  #restarts = 0;
  readonly #ended: Promise<void>;

  private constructor(options: PodOptions, process: RunningProcess) {
    this.#options = options;
    [this.#container] = options.spec.containers;
    this.#process = process;
    const endpoint = `${options.address}:${portOf(this.#container, 'client')}`;
    this.clientUrl = `http://${endpoint}`;
    this.client = new MemberClient(endpoint);
    this.#ended = this.#keepRunning();
  }

  static async start(options: PodOptions): Promise<Pod> {
    await createNetwork(options.name, options.address);
    return new Pod(options, await startContainer(options));
  }

  get name(): string {
    return this.#options.name;
  }

  get address(): string {
    return this.#options.address;
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  get restarts(): number {
    return this.#restarts;
  }

  /** Deletes the pod gracefully: marks it not ready, sends SIGTERM, and sends SIGKILL after the grace period. */
  async delete(): Promise<void> {
    this.#deleted.abort();
    this.#setReady(false);
    await this.#endContainer();
    await this.#remove();
  }

  /** Kills the pod at once, as a node failure or a forced deletion does. */
  async kill(): Promise<void> {
    this.#deleted.abort();
    this.#process.signal('SIGKILL');
    this.#setReady(false);
    await this.#remove();
  }

  async #remove(): Promise<void> {
    await this.#ended;
    await deleteNetwork(this.name);
  }

  async #keepRunning(): Promise<void> {
    const { signal } = this.#deleted;
    for (;;) {
      const over = new AbortController();
      const probing = this.#probe(over.signal);
      await this.#process.exited;
      over.abort();
      await probing;
      this.#setReady(false);
      if (signal.aborted) return;
      const seconds = FIRST_BACKOFF_SECONDS * 2 ** (this.#restarts - 1);
      // The first restart has no backoff.
      if (this.#restarts > 0) await pause(Math.min(BACKOFF_SECONDS_MAX, seconds), signal);
      if (signal.aborted) return;
      this.#restarts += 1;
      this.#process = await startContainer(this.#options);
      if (signal.aborted) this.#process.signal('SIGKILL');
    }
  }

  async #probe(over: AbortSignal): Promise<void> {
    const { startupProbe, livenessProbe, readinessProbe } = this.#container;
    if (!(await this.#isAlive(startupProbe, over, true))) return;
    await Promise.all([this.#isAlive(livenessProbe, over, false), this.#watchReadiness(readinessProbe, over)]);
  }

  /** Runs a startup or liveness probe. If it fails, stops the container, which causes a restart, and returns false. */
  async #isAlive(probe: Probe, over: AbortSignal, isOnceEnough: boolean): Promise<boolean> {
    for await (const isHealthy of probeResults(this.#targetOf(probe), over)) {
      if (isHealthy && isOnceEnough) return true;
      if (!isHealthy) {
        await this.#endContainer();
        return false;
      }
    }
    return false;
  }

  async #watchReadiness(probe: Probe, over: AbortSignal): Promise<void> {
    for await (const isHealthy of probeResults(this.#targetOf(probe), over)) {
      this.#setReady(isHealthy && !this.#deleted.signal.aborted);
    }
  }

  #targetOf(probe: Probe): { readonly url: string; readonly probe: Probe } {
    const { path, port } = probe.httpGet;
    return { url: `http://${this.address}:${portOf(this.#container, port)}${path}`, probe };
  }

  #setReady(isReady: boolean): void {
    if (isReady === this.#isReady) return;
    this.#isReady = isReady;
    this.#options.onReadiness();
  }

  async #endContainer(): Promise<void> {
    const process = this.#process;
    const kill = setTimeout(() => process.signal('SIGKILL'), this.#options.spec.terminationGracePeriodSeconds * 1_000);
    await pause(this.#container.lifecycle.preStop.sleep.seconds, new AbortController().signal);
    process.signal('SIGTERM');
    await process.exited;
    clearTimeout(kill);
  }
}

function startContainer({ name, spec, volume, logFile, account, environment }: PodOptions): Promise<RunningProcess> {
  const [container] = spec.containers;
  const { runAsUser, runAsGroup } = spec.securityContext;
  const [{ mountPath }] = container.volumeMounts;
  const mounted = spec.automountServiceAccountToken === false ? '' : account;
  const start = ['sh', '-c', START_CONTAINER, 'sh', volume, mountPath, mounted, String(runAsUser), String(runAsGroup)];
  return startProcess({
    command: 'ip',
    args: ['netns', 'exec', name, ...start, process.execPath, quorateMain, ...container.args],
    logFile,
    env: { ...environment, ...environmentOf(container, name) },
  });
}
