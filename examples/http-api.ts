/**
 * A payment API that any number of instances serve. Each customer may send 5 requests per minute to all instances
 * together, and a request that is repeated with the same Idempotency-Key header is charged only once.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { connect } from 'quorate';

const DAY_MS = 86_400_000;
const me = process.argv[2] ?? `instance ${process.pid}`;
const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379');

async function serve({ method, url = '', headers }: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const customer = /^\/customers\/(\w{1,64})\/charges$/.exec(url)?.[1]; // A real API authenticates the customer.
  const key = headers['idempotency-key'];
  if (method !== 'POST' || customer === undefined) return response.writeHead(404).end();
  if (typeof key !== 'string' || !/^[\w-]{1,64}$/.test(key))
    return response.writeHead(400).end('send an Idempotency-Key\n');

  const { ok, retryAfter } = await client.rateLimiter(`api/${customer}`, { limit: 5, window: 60_000 }).take();
  if (!ok) return response.writeHead(429, { 'retry-after': String(Math.ceil(retryAfter / 1_000)) }).end();

  const charge = async (): Promise<{ id: number; by: string }> => {
    const id = await client.ids('charges').next();
    console.log(`${me} charges ${customer}: ${id}`); // Call the payment provider here, and pass `key` on to it.
    return { id, by: me };
  };
  const receipt = await client.once(`charge/${customer}/${key}`, charge, { ttl: DAY_MS, timeout: 30_000 });
  return response.writeHead(201, { 'content-type': 'application/json' }).end(JSON.stringify(receipt));
}

const server = createServer((request, response) => {
  serve(request, response).catch((error: unknown) => {
    console.error(String(error));
    response.writeHead(503).end();
  });
});
server.listen(Number(process.env['PORT'] ?? 0), '127.0.0.1', () => {
  console.log(`${me} listens on http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => server.close(() => void client.close()));
