import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient, isReady } from 'quorate';
import { openPool } from './database.js';
import { startLedger } from './service.js';

const client = createClient({ strictOptions: true }); // reads QUORATE_ENDPOINTS
const ledger = await startLedger(client, openPool());

async function handle(route: string): Promise<number> {
  if (route === 'GET /ready') return isReady(client) ? 200 : 503;
  const [, account, id, amount] = /^PUT \/accounts\/(\w+)\/deposits\/([\w-]+)\?amount=(\d{1,6})$/.exec(route) ?? [];
  if (!account || !id) return 400;
  await ledger.deposit(id, account, Number(amount));
  return 204;
}

const server = createServer(async (request, response) => {
  response.statusCode = await handle(`${request.method} ${request.url}`).catch((error) => {
    console.error(error);
    return 503; // the caller retries with the same ID
  });
  if (!server.listening) response.setHeader('Connection', 'close');
  response.end();
}).listen(Number(process.env.PORT ?? 3000), process.env.HOST ?? '127.0.0.1');

await new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve));
await Promise.race([once(server.close(), 'close'), sleep(4_000)]); // running requests still need the client
await client.close({ timeout: 4_000 });
process.exit();
