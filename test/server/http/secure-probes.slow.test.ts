/** Health probes over TLS, with the certificates of the client port. */
import { get, type RequestOptions } from 'node:https';
import { text } from 'node:stream/consumers';
import { afterEach, beforeAll, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { ProbeServer } from '../../../server/http/probe-server.ts';
import { systemClock } from '../../../server/lib/clock.ts';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { Certificates } from '../../../server/tls/certificates.ts';
import { Authority, type Issued } from '../../harness/certificates.ts';

let authority: Authority;
let own: Issued;
const cleanups: (() => unknown)[] = [];

beforeAll(() => {
  authority = new Authority();
  own = authority.issue('own');
});
afterEach(async () => {
  for (const end of cleanups.splice(0)) await end();
});

async function open(options: object): Promise<string> {
  const { clientTls: settings } = createConfig({
    'listen-client-urls': 'https://127.0.0.1:0',
    'listen-metrics-urls': 'https://127.0.0.1:0',
    'cert-file': own.certFile,
    'key-file': own.keyFile,
    ...options,
  });
  const certificates = new Certificates({ settings, clock: systemClock, logger: silentLogger });
  const server = new ProbeServer(() => 0, certificates);
  cleanups.push(
    () => server.close(),
    () => certificates.close(),
  );
  await server.listen([endpointUrl('127.0.0.1', 0, 'https')]);
  return server.urls[0] ?? '';
}

function getLivez(url: string, tls: RequestOptions = {}): Promise<readonly [status: number | undefined, body: string]> {
  return new Promise((resolve, reject) => {
    const options = { ca: authority.cert, agent: false, ...tls };
    get(`${url}/livez`, options, (response) => {
      text(response).then((body) => resolve([response.statusCode, body]), reject);
    }).on('error', reject);
  });
}

it('HTTPS health probes need no client certificate by default', async () => {
  const url = await open({});
  expect(url).toMatch(/^https:/);
  expect((await getLivez(url))[0]).toBe(200);
});

it('HTTPS health probes require a client certificate with --trusted-ca-file', async () => {
  const url = await open({ 'trusted-ca-file': authority.certFile });
  const { cert, key } = authority.issue('alice');
  expect((await getLivez(url, { cert, key }))[0]).toBe(200);
  expect(await getLivez(url)).toEqual([403, 'the client certificate is missing: this port requires mutual TLS\n']);
});
