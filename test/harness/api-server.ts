/** Runs a real Kubernetes API server that stores its objects in the given cluster, and provides a client for it. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { Agent, request, type RequestOptions } from 'node:https';
import type { IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { until } from './cluster.ts';
import { kubernetesFolder } from './etcd.ts';
import { freePort } from './ports.ts';
import { type RunningProcess, startProcess } from './process.ts';

const START_MS = 60_000;
const TOKEN = 'test';
const HEADERS = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' };

export interface KubeObject {
  readonly metadata: {
    readonly name: string;
    readonly resourceVersion?: string;
    readonly labels?: Readonly<Record<string, string>>;
  };
  readonly data?: Readonly<Record<string, string>>;
}

export interface KubeAnswer {
  readonly status: number;
  readonly body: {
    readonly metadata?: { readonly resourceVersion?: string; readonly continue?: string };
    readonly items?: readonly KubeObject[];
    readonly message?: string;
  };
}

export interface KubeEvent {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK' | 'ERROR';
  readonly object: KubeObject;
}

export class ApiServer {
  readonly #process: RunningProcess;
  readonly #options: RequestOptions;

  private constructor(process: RunningProcess, options: RequestOptions) {
    this.#process = process;
    this.#options = options;
  }

  /**
   * Starts kube-apiserver on the members at `endpoints` (URLs or host:port). `folder` must exist, and receives keys and the
   * log.
   */
  static async start(
    endpoints: readonly string[],
    folder: string,
    extraArgs: readonly string[] = [],
  ): Promise<ApiServer> {
    const port = await freePort();
    const certificates = join(folder, `certificates-${port}`);
    await mkdir(certificates);
    const file = async (name: string, text: string): Promise<string> => {
      await writeFile(join(certificates, name), text);
      return join(certificates, name);
    };
    const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    const flags = {
      'etcd-servers': endpoints
        .map((endpoint) => (endpoint.includes('://') ? endpoint : `http://${endpoint}`))
        .join(','),
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'secure-port': String(port),
      'cert-dir': certificates,
      'service-cluster-ip-range': '10.0.0.0/24',
      'service-account-issuer': 'https://kubernetes.default.svc',
      'service-account-signing-key-file': await file(
        'sa.key',
        privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
      ),
      'service-account-key-file': await file('sa.pub', publicKey.export({ type: 'spki', format: 'pem' }).toString()),
      'token-auth-file': await file('tokens.csv', `${TOKEN},admin,admin,system:masters\n`),
      // No controller runs to create the default service account that this plugin requires.
      'disable-admission-plugins': 'ServiceAccount',
    };
    const args = [...Object.entries(flags).map(([name, value]) => `--${name}=${value}`), ...extraArgs];
    const command = join(kubernetesFolder, 'kube-apiserver');
    const process = await startProcess({ command, args, logFile: join(folder, `api-server-${port}.log`) });
    try {
      const ca = await until('the certificate of the API server', START_MS, () =>
        readFile(join(certificates, 'apiserver.crt')).catch(() => undefined),
      );
      const agent = new Agent({ keepAlive: true });
      const options = { host: '127.0.0.1', port, ca, agent, headers: HEADERS };
      const server = new ApiServer(process, options);
      await until(`the API server:\n${process.logTail()}`, START_MS, async () => {
        const { status } = await server.#open('GET', '/readyz').catch(() => ({ status: 0 }));
        return status === 200 ? true : undefined;
      });
      return server;
    } catch (error) {
      await process.stop();
      throw error;
    }
  }

  async ask(method: string, path: string, body?: object): Promise<KubeAnswer> {
    const { status, answer } = await this.#open(method, path, body);
    const text = await textOf(answer);
    return { status, body: JSON.parse(text) as KubeAnswer['body'] };
  }

  /** Yields the events of a watch until the connection ends. Ending the iteration closes the connection. */
  async *watch(path: string): AsyncGenerator<KubeEvent> {
    const { status, answer } = await this.#open('GET', path);
    if (status !== 200) throw new Error(`${status}: ${await textOf(answer)}`);
    // Destroying the response early raises an error, which is expected.
    answer.on('error', () => undefined);
    try {
      for await (const line of createInterface({ input: answer })) yield JSON.parse(line) as KubeEvent;
    } finally {
      answer.destroy();
    }
  }

  async stop(): Promise<void> {
    (this.#options.agent as Agent).destroy();
    await this.#process.stop();
  }

  #open(method: string, path: string, body?: object): Promise<{ status: number; answer: IncomingMessage }> {
    return new Promise((resolve, reject) => {
      const call = request({ ...this.#options, method, path }, (answer) => {
        resolve({ status: answer.statusCode ?? 0, answer });
      });
      call.on('error', reject);
      call.end(body === undefined ? undefined : JSON.stringify(body));
    });
  }
}

async function textOf(answer: IncomingMessage): Promise<string> {
  const pieces: Buffer[] = [];
  for await (const piece of answer) pieces.push(piece as Buffer);
  return Buffer.concat(pieces).toString();
}
