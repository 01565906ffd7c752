/** A fake Kubernetes API server for the only request that a member makes: reading its StatefulSet's replica count. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { GATEWAY, NAMESPACE } from './isolation.ts';

const run = promisify(execFile);

export class ApiServer {
  readonly #server: Server;
  /** The directory that is mounted into pods as their service account. */
  readonly account: string;

  private constructor(server: Server, account: string) {
    this.account = account;
    this.#server = server;
  }

  /** Starts the server. `objects` returns the object at an API path, or undefined for a 404. */
  static async start(folder: string, objects: (path: string) => object | undefined): Promise<ApiServer> {
    const account = join(folder, 'service-account');
    await mkdir(account);
    const [certificate, key, token] = [
      join(account, 'ca.crt'),
      join(folder, 'key.pem'),
      randomBytes(16).toString('hex'),
    ];
    const forWhom = ['-subj', '/CN=kubernetes', '-addext', `subjectAltName=IP:${GATEWAY}`];
    const kind = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '2'];
    await run('openssl', ['req', '-x509', ...kind, ...forWhom, '-keyout', key, '-out', certificate]);
    await Promise.all([writeFile(join(account, 'token'), token), writeFile(join(account, 'namespace'), NAMESPACE)]);
    const server = createServer(
      { cert: await readFile(certificate), key: await readFile(key) },
      (request, response) => {
        const isKnown = request.headers.authorization === `Bearer ${token}`;
        const object = isKnown && request.method === 'GET' ? objects(request.url ?? '') : undefined;
        response.writeHead(isKnown ? (object === undefined ? 404 : 200) : 401, { 'content-type': 'application/json' });
        response.end(JSON.stringify(object ?? { kind: 'Status', status: 'Failure' }));
      },
    );
    server.listen(0, GATEWAY);
    await once(server, 'listening');
    return new ApiServer(server, account);
  }

  /** The environment variables with which containers find the API server. */
  get environment(): Readonly<Record<string, string>> {
    const { port } = this.#server.address() as AddressInfo;
    return { KUBERNETES_SERVICE_HOST: GATEWAY, KUBERNETES_SERVICE_PORT: String(port) };
  }

  stop(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}
