/** One installation of Quorate in its own namespace, and the user's shell for it. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { appendFileSync, copyFileSync, cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { ConnectOptions } from '../../../client/index.ts';
import { Authority } from '../../harness/certificates.ts';
import { guideBlock } from './guide.ts';
import { Workload } from './workload.ts';

const run = promisify(execFile);
const COMMAND_TIMEOUT_MS = 300_000;
const SETTLE_MS = 120_000;
export const work = process.env['QUORATE_KUBERNETES_WORK'] ?? '';

export class Installation {
  readonly #log = (text: string): void => appendFileSync(join(work, 'logs', `${this.namespace}.log`), text);
  readonly namespace: string;
  readonly hasTls: boolean;
  /** The shell's working directory. It has a copy of `deploy/`. */
  readonly folder: string;
  workload: Workload | undefined;
  /** Missed limits of the current step. They fail the step, but later steps still run. */
  readonly missedLimits: string[] = [];
  #authority: Authority | undefined;

  private constructor(namespace: string, hasTls: boolean) {
    this.namespace = namespace;
    this.hasTls = hasTls;
    this.folder = join(work, namespace);
  }

  /** Creates a namespace that enforces the Pod Security level `restricted`, and makes it the shell's current one. */
  static async create(namespace: string, hasTls: boolean): Promise<Installation> {
    const created = new Installation(namespace, hasTls);
    cpSync(resolve(import.meta.dirname, '../../../deploy'), join(created.folder, 'deploy'), { recursive: true });
    copyFileSync(process.env['KUBECONFIG'] ?? '', join(created.folder, 'kubeconfig'));
    await created.shell(`
      kubectl create namespace ${namespace}
      kubectl label namespace ${namespace} pod-security.kubernetes.io/enforce=restricted
      kubectl config set-context --current --namespace ${namespace}`);
    return created;
  }

  /** Runs a script, which stops at its first failing command. Resolves with its output, and logs both. */
  async shell(script: string): Promise<string> {
    const env = { ...process.env, KUBECONFIG: join(this.folder, 'kubeconfig') };
    const log = this.#log;
    log(`\n${new Date().toISOString()} $ ${script.trim()}\n`);
    try {
      const options = { cwd: this.folder, env, timeout: COMMAND_TIMEOUT_MS };
      const { stdout } = await run('bash', ['-e', '-o', 'pipefail', '-c', `exec 2>&1\n${script}`], options);
      log(stdout);
      return stdout;
    } catch (error) {
      const { stdout } = error as { readonly stdout: string };
      log(stdout);
      throw new Error(`${script.trim()}\n${stdout}`, { cause: error });
    }
  }

  guide(name: string, placeholders?: Readonly<Record<string, string>>): Promise<string> {
    return this.shell(guideBlock(name, placeholders));
  }

  write(path: string, text: string): void {
    mkdirSync(resolve(this.folder, path, '..'), { recursive: true });
    writeFileSync(join(this.folder, path), text);
  }

  /** Issues the two certificates and creates their Secrets. `clientNames` are those of the client port. */
  async createCertificates(clientNames: readonly string[]): Promise<void> {
    this.#authority = new Authority();
    for (const [folder, names] of [['clients', clientNames] as const, ['members', ['*.quorate-headless']] as const]) {
      const authority = folder === 'clients' ? this.#authority : new Authority('peers');
      const { cert, key } = authority.issue(folder, { san: names.map((name) => `DNS:${name}`).join() });
      this.write(`${folder}/tls.crt`, cert);
      this.write(`${folder}/tls.key`, key);
      this.write(`${folder}/ca.crt`, authority.cert);
    }
    await this.guide('tls-secrets');
  }

  /** The names that the guide requires of the client port's certificate. */
  get clientNames(): readonly string[] {
    const { namespace } = this;
    const qualified = `*.quorate-headless.${namespace}.svc.cluster.local`;
    return ['quorate', `quorate.${namespace}.svc`, '*.quorate-headless', qualified];
  }

  /** Returns the settings of a client outside the namespace, as the variables that `quoratectl` reads. */
  async clientEnvironment(): Promise<Readonly<Record<string, string>>> {
    const secret = await this.shell('kubectl get secret quorate-root --ignore-not-found -o jsonpath={.data.password}');
    const issued = this.#authority?.issue(`application-${Date.now()}`);
    return {
      QUORATE_ENDPOINTS: `${this.hasTls ? 'https' : 'http'}://quorate.${this.namespace}.svc:2379`,
      ...(issued && {
        QUORATE_CACERT: this.#authority?.certFile ?? '',
        QUORATE_CERT: issued.certFile,
        QUORATE_KEY: issued.keyFile,
      }),
      ...(secret !== '' && { QUORATE_USER: 'root', QUORATE_PASSWORD: atob(secret) }),
    };
  }

  /** Returns the arguments of `connect` for a client of the Service. */
  async connectArguments(serverName?: string): Promise<readonly [string, ConnectOptions]> {
    const env = await this.clientEnvironment();
    const { QUORATE_CACERT: caFile, QUORATE_CERT: certFile = '', QUORATE_KEY: keyFile = '' } = env;
    const password = env['QUORATE_PASSWORD'];
    const options = {
      ...(caFile !== undefined && { tls: { caFile, certFile, keyFile, ...(serverName && { serverName }) } }),
      ...(password !== undefined && { auth: { user: 'root', password } }),
    };
    return [env['QUORATE_ENDPOINTS'] ?? '', options];
  }

  async startWorkload(serverName?: string): Promise<void> {
    this.workload = await Workload.start(...(await this.connectArguments(serverName)), this.#log);
  }

  /** Returns the ID of each voter by name, as `pod` reports them. */
  async voters(pod = 'quorate-0'): Promise<Readonly<Record<string, string>>> {
    const members: readonly { name: string; id: string; isLearner: boolean }[] = JSON.parse(
      await this.shell(`kubectl exec ${pod} -- quoratectl members ls -o json 2>/dev/null`),
    );
    return Object.fromEntries(members.filter(({ isLearner }) => !isLearner).map(({ name, id }) => [name, id]));
  }

  nodeOf(pod: string): Promise<string> {
    return this.shell(`kubectl get pod ${pod} -o jsonpath={.spec.nodeName}`);
  }

  /** Waits until exactly `count` members' pods exist and are ready, and asserts that they are the voters. */
  async expectMembers(count: number): Promise<void> {
    const names = Array.from({ length: count }, (_, ordinal) => `quorate-${ordinal}`);
    const columns = `{range .items[*]}{.metadata.name}={.status.containerStatuses[0].ready}{.metadata.deletionTimestamp} {end}`;
    const wanted = names.map((name) => `${name}=true `).join('');
    const deadline = performance.now() + SETTLE_MS;
    for (;;) {
      const pods = await this.shell(`kubectl get pods -l app.kubernetes.io/component=member -o jsonpath='${columns}'`);
      if (pods === wanted) break;
      assert.ok(performance.now() < deadline, `expected ${count} ready pods, found: ${pods}`);
      await delay(2_000);
    }
    if (count > 0) assert.deepEqual(Object.keys(await this.voters()).toSorted(), names);
  }

  /** Returns the first line of a pod's log that has this message. */
  async logged(pod: string, message: string): Promise<Readonly<Record<string, string>>> {
    const line = (await this.shell(`kubectl logs ${pod}`)).split('\n').find((each) => each.includes(`"${message}"`));
    assert.ok(line !== undefined, `${pod} has not logged "${message}"`);
    return JSON.parse(line);
  }

  async delete(): Promise<void> {
    await this.workload?.stop();
    await this.shell('kubectl delete statefulset quorate --ignore-not-found');
    await this.shell('kubectl delete pods --all --force');
  }

  /** Writes the state of the namespace and the logs of its pods to the installation's log. */
  async describe(): Promise<void> {
    await this.shell(`
      kubectl get pods,pvc,jobs -o wide
      kubectl get events --sort-by=.lastTimestamp | tail -n 30
      for pod in $(kubectl get pods -o name); do echo "== $pod"; kubectl logs "$pod" --tail=60 || true; done`);
  }
}
