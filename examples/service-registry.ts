/**
 * Start any number of copies: each registers its HTTP server, and prints the ready instances whenever they change. On
 * SIGTERM or Ctrl-C, a copy drains before it stops its server, so that no request fails.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from 'quorate';

const me = process.argv[2] ?? `instance-${process.pid}`;
const ending = new AbortController();
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => ending.abort());

const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379');
const server = createServer((_, response) => response.end(`hello from ${me}\n`));
await once(server.listen(0, '127.0.0.1'), 'listening');

const registry = client.registry('greeter');
const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
const registration = await registry.register({ id: me, address });

for await (const { ready, stale } of registry.watch({ signal: ending.signal })) {
  console.log(`ready: ${ready.map((one) => `${one.id} at ${one.address}`).join(', ')}${stale ? ' (stale)' : ''}`);
}

// If the cluster is unreachable, the instance expires with its lease instead.
await registration.drain().catch(console.error);
// Callers need a moment to receive the new list.
await delay(200);
await once(server.close(), 'close');
await client.close();
