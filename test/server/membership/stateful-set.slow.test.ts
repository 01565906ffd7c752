/** Tests how a member reads its StatefulSet's replica count, against a fake Kubernetes API server. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ApiAccess, apiAccess, scaleReader } from '../../../server/membership/stateful-set.ts';

const testdata = resolve(import.meta.dirname, '../../testdata/kubernetes');
const read = (file: string): string => readFileSync(join(testdata, file), 'utf8');

let server: Server;
let access: ApiAccess;
let reply: { readonly status: number; readonly body: string };
let requests: { readonly url: string | undefined; readonly authorization: string | undefined }[] = [];

beforeAll(async () => {
  server = createServer({ key: read('api-server.key'), cert: read('ca.crt') }, (request, response) => {
    requests.push({ url: request.url, authorization: request.headers.authorization });
    response.writeHead(reply.status).end(reply.body);
  });
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  const folder = mkdtempSync(join(tmpdir(), 'quorate-account-'));
  writeFileSync(join(folder, 'token'), 'secret\n');
  writeFileSync(join(folder, 'namespace'), 'prod');
  writeFileSync(join(folder, 'ca.crt'), read('ca.crt'));
  access = { host: '127.0.0.1', port: String((server.address() as AddressInfo).port), folder };
});

afterAll(() => {
  server.close();
  rmSync(access.folder, { recursive: true });
});

const scaleOf = (status: number, body: unknown) => {
  reply = { status, body: typeof body === 'string' ? body : JSON.stringify(body) };
  requests = [];
  return scaleReader('my-quorate-12', access)();
};

it("the Kubernetes client requests the pod's StatefulSet with the service account token", async () => {
  await scaleOf(200, { metadata: {}, spec: { replicas: 5 } });
  expect(requests).toEqual([
    { url: '/apis/apps/v1/namespaces/prod/statefulsets/my-quorate', authorization: 'Bearer secret' },
  ]);
});

it.each([
  [
    { metadata: {}, spec: { replicas: 5 } },
    { firstNumber: 0, replicas: 5, isDeleted: false },
  ],
  [
    { metadata: {}, spec: {} },
    { firstNumber: 0, replicas: 1, isDeleted: false },
  ],
  [
    { metadata: {}, spec: { replicas: 2, ordinals: { start: 3 } } },
    { firstNumber: 3, replicas: 2, isDeleted: false },
  ],
  [
    { metadata: { deletionTimestamp: '2026-12-20T00:00:00Z' }, spec: { replicas: 0 } },
    { firstNumber: 0, replicas: 0, isDeleted: true },
  ],
])(
  'the Kubernetes client reads the replica count, first ordinal and deletion state of a StatefulSet (%j gives %j)',
  async (body, scale) => {
    expect(await scaleOf(200, body)).toEqual(scale);
  },
);

it.each([
  [
    403,
    { kind: 'Status' },
    'the API server returned 403 for GET /apis/apps/v1/namespaces/prod/statefulsets/my-quorate',
  ],
  [404, {}, 'returned 404'],
  [200, 'no JSON', 'JSON'],
  [200, { metadata: {}, spec: { replicas: 'many' } }, 'replicas'],
])(
  'reading the StatefulSet from Kubernetes fails on an error status or a malformed body (status %i, body %j)',
  async (status, body, message) => {
    await expect(scaleOf(status, body)).rejects.toThrow(message);
  },
);

it("reading the StatefulSet from Kubernetes fails outside a pod, and if the API server's certificate is untrusted", async () => {
  await expect(scaleReader('q-0', apiAccess({}))()).rejects.toThrow('is not running in a pod');
  const { port } = access;
  const other = { host: 'localhost', port, folder: mkdtempSync(join(tmpdir(), 'quorate-account-')) };
  for (const file of ['token', 'namespace']) writeFileSync(join(other.folder, file), 'x');
  writeFileSync(join(other.folder, 'ca.crt'), '');
  await expect(scaleReader('q-0', other)()).rejects.toThrow(/certificate/);
  rmSync(other.folder, { recursive: true });
});
