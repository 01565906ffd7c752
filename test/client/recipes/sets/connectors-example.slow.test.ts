/** Tests the code of docs/guides/work-sets.md that needs no database. */
import { AsyncResource } from 'node:async_hooks';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { startGateway } from '../../../../examples/connectors/gateway.ts';
import { startServer } from '../../../../server/index.ts';
import { freePort } from '../../../harness/ports.ts';
import { never, startCluster } from '../../fixture.ts';
import { blocksOf } from '../../integrations/frameworks/programs.ts';

const read = (file: string): string =>
  readFileSync(new URL(`../../../../examples/connectors/${file}`, import.meta.url), 'utf8');
/** The examples have the types of the built package, and the clients those of the sources. */
const asBuilt = (client: Client): never => client as never;

describe('the connectors example', () => {
  it('has at most 25 lines of coordination code, with its imports and the lines of the program that use the client', () => {
    const service = read('service.ts').match(/^.+$/gm) ?? [];
    const app = read('app.ts').match(/^.*client.*$/gim) ?? [];
    expect(app).toHaveLength(4);
    expect(service.length + app.length).toBeLessThanOrEqual(25);
    expect(read('database.ts')).not.toContain("'quorate'");
  });

  it('is what the guide shows', () => {
    const [service, app, , webhooks, reports] = blocksOf('work-sets', 'connectors');
    expect(service).toBe(read('service.ts'));
    expect(read('app.ts')).toContain(app);
    expect(read('webhooks.ts')).toContain(webhooks);
    expect(read('reports.ts')).toContain(reports);
  });

  it("has the trigger of the outbox's guide", () => {
    const trigger = blocksOf('outbox', 'sql').find((sql) => sql.includes('CREATE TRIGGER')) ?? expect.unreachable();
    expect(read('database.ts').replaceAll(/^ {4}/gm, '')).toContain(trigger.replace(/;\n$/, ''));
  });

  it.each(['webhooks.ts', 'reports.ts'])('has at most 12 lines in %s, with the imports', (file) => {
    expect(read(file).match(/^.+$/gm)?.length).toBeLessThanOrEqual(12);
  });
});

it('the gateway forwards a request to the instance of its item', async () => {
  const member = await startServer({ dataDir: ':memory:' });
  onTestFinished(() => member.stop());
  const startInstance = async () => {
    const [client, port] = [await connect(member), await freePort()];
    const address = `http://127.0.0.1:${port}`;
    const server = createServer(startGateway(asBuilt(client), address));
    await once(server.listen(port, '127.0.0.1'), 'listening');
    onTestFinished(() => client.close().then(() => void server.close()));
    const get = async (key: string, headers = {}): Promise<string | number> => {
      const response = await fetch(`${address}/${key}`, { headers });
      return response.ok ? response.text() : response.status;
    };
    return { client, address, get };
  };
  const a = await startInstance();
  await a.client.kv.put('devices/lamp', '"on"');
  await expect.poll(() => a.get('lamp')).toBe(`on at ${a.address}`);
  const b = await startInstance();
  await b.client.kv.put('devices/fan', '"off"');
  const ownersVia = ({ get }: typeof a) => Promise.all([get('lamp'), get('fan')]);
  const addresses = async () => (await ownersVia(a)).map((text) => String(text).split(' at ')[1]);
  await expect.poll(async () => new Set(await addresses())).toEqual(new Set([a.address, b.address]));
  expect(await ownersVia(b)).toEqual(await ownersVia(a));
  const forwarded = await Promise.all([a, b].map(({ get }) => get('lamp', { 'x-forwarded-once': '1' })));
  expect([forwarded.filter((result) => result === 503).length, await b.get('unknown')]).toEqual([1, 404]);
  await a.client.close();
  expect(await ownersVia(b)).toEqual([`on at ${b.address}`, `off at ${b.address}`]);
  expect(await a.get('lamp', { 'x-forwarded-once': '1' })).toBe(503);
});

describe('the gateway on virtual time', () => {
  type Get = (path: string, headers?: unknown) => Promise<Response>;

  /** Starts `a`, which gets the item `lamp`, and then `b`. A stub of `fetch` carries their requests through `routes`. */
  async function startGateways() {
    const cluster = await startCluster({ virtualGlobals: true });
    const admin = await cluster.connect('admin');
    await admin.kv.put('devices/lamp', '"on"');
    const routes = new Map<string, Get>();
    const clients = new Map<string, Client>();
    const get = (url: string, headers: unknown = {}): Promise<Response> => {
      const { host, pathname } = new URL(url);
      return routes.get(host)?.(pathname, headers) ?? Promise.reject(new Error('connection refused'));
    };
    const stub = vi.spyOn(globalThis, 'fetch').mockImplementation((url, { headers, signal } = {}) => {
      const timedOut = new Promise<never>((_, reject) => signal?.addEventListener('abort', reject));
      return Promise.race([get(url as string, headers), timedOut]);
    });
    onTestFinished(() => stub.mockRestore());
    for (const name of ['a', 'b']) {
      cluster.spawn(name, (client) => {
        const listener = startGateway(asBuilt(client), `http://${name}`);
        const serve: Get = (url, headers) =>
          new Promise((resolve) => {
            const writeHead = (status: number) => ({ end: (body?: string) => resolve(new Response(body, { status })) });
            listener({ url, headers } as IncomingMessage, { writeHead } as unknown as ServerResponse);
          });
        routes.set(name, AsyncResource.bind(serve));
        clients.set(name, client);
      });
      await cluster.advance(5_000);
    }
    const getFromB = async (key: string, timeLimit: number): Promise<string | number> => {
      const response = await cluster.advanceUntil(get(`http://b/${key}`), { timeLimit });
      return response.ok ? response.text() : response.status;
    };
    expect(await getFromB('lamp', 1_000)).toBe('on at http://a');
    return { cluster, admin, routes, clients, getFromB };
  }

  it.each(['refuses connections', 'is silent'])('outlasts the crash of an owner whose address %s', async (fault) => {
    const { cluster, routes, getFromB } = await startGateways();
    cluster.kill('a');
    if (fault === 'is silent') routes.set('a', never);
    else routes.delete('a');
    expect(await getFromB('lamp', 20_000)).toBe('on at http://b');
  });

  it('gives up on an owner that keeps its item and never responds', async () => {
    const { routes, getFromB } = await startGateways();
    routes.set('a', never);
    expect(await getFromB('lamp', 30_000)).toBe(503);
  });

  it('does not retry for an invalid item, or after its client has closed', async () => {
    const { cluster, admin, clients, getFromB } = await startGateways();
    await admin.kv.put('devices/fan', '42');
    expect(await getFromB('fan', 1_000)).toBe(500);
    await cluster.advanceUntil(Promise.resolve(clients.get('b')?.close()));
    expect(await getFromB('lamp', 1_000)).toBe(503);
  });
});
