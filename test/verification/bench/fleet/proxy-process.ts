/** A child process with a TCP proxy. It uses the members in turn, and skips those that refuse the connection. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { serve } from '../../../harness/remote-process.ts';

export interface ProxyRequest {
  readonly kind: 'restart';
  readonly port: number;
  readonly memberPorts: readonly number[];
}

const HOST = '127.0.0.1';
const BACKLOG = 4_096;
const DOWN_MS = 500;

async function forward(client: Socket, candidates: readonly number[]): Promise<void> {
  // A 'close' event follows every error.
  client.on('error', () => undefined);
  for (const port of candidates) {
    if (client.destroyed) return;
    const member = connect({ host: HOST, port, noDelay: true }).on('error', () => undefined);
    client.on('close', () => member.destroy());
    if (!(await once(member, 'connect').catch(() => false))) continue;
    member.on('close', () => client.destroy());
    return void client.pipe(member).pipe(client);
  }
  client.destroy();
}

const clients = new Set<Socket>();
let ports: readonly number[] = [];

const server = createServer({ noDelay: true }, (client) => {
  clients.add(client.on('close', () => clients.delete(client)));
  ports = [...ports.slice(1), ...ports.slice(0, 1)];
  void forward(client, ports);
});

// The process survives a restart, because the start of a new one would take longer beside busier clients.
serve<ProxyRequest>(async ({ port, memberPorts }) => {
  server.close();
  for (const client of clients) client.destroy();
  await delay(DOWN_MS);
  ports = memberPorts;
  await once(server.listen(port, HOST, BACKLOG), 'listening');
});
