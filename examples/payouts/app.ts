import { once } from 'node:events';
import { createServer } from 'node:http';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient, isLive, isReady } from 'quorate';
import { openPool } from './database.ts';
import { type Payout, startPayouts } from './service.ts';

async function transfer({ id, seller, amount }: Payout, signal: AbortSignal): Promise<void> {
  const headers = { 'Idempotency-Key': id };
  const body = JSON.stringify({ seller, amount });
  const response = await fetch('http://127.0.0.1:4000/transfers', { method: 'POST', headers, body, signal });
  if (!response.ok) throw new Error(`the bank responded with ${response.status}`);
}

const client = createClient({ name: process.env.NAME ?? hostname() }); // reads QUORATE_ENDPOINTS
const { payOut } = startPayouts(client, openPool(), transfer);

async function handle(route: string): Promise<number> {
  if (route === 'GET /ready') return isReady(client) ? 200 : 503;
  if (route === 'GET /live') return isLive(client) ? 200 : 503;
  const seller = /^POST \/sellers\/(\w{1,64})\/payout$/.exec(route)?.[1];
  if (seller === undefined) return 404;
  try {
    await payOut(seller);
    return 204;
  } catch (error) {
    console.error(error);
    return 503; // the caller can retry, and the leader finishes an open payout
  }
}

const server = createServer(async (request, response) => {
  response.statusCode = await handle(`${request.method} ${request.url}`);
  if (!server.listening) response.setHeader('Connection', 'close');
  response.end();
}).listen(Number(process.env.PORT ?? 3000), process.env.HOST ?? '127.0.0.1');

void new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve)).then(async () => {
  await Promise.race([once(server.close(), 'close'), sleep(4_000)]); // running requests still need the client
  await client.close({ timeout: 4_000 });
  process.exit();
});
