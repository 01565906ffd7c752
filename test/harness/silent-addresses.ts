/** Loopback addresses at which a connection attempt hangs, without root, and the sockets that this process opens. */
import { once } from 'node:events';
import net, { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { Worker } from 'node:worker_threads';
import { onTestFinished, vi } from 'vitest';

const BLOCKED_LISTENER = `
  const server = require('node:net').createServer().listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => {
    require('node:worker_threads').parentPort.postMessage(server.address().port);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;

/** Returns a port of 127.0.0.1 that drops SYN packets: Linux does so while the accept queue of a listener is full. */
export async function portThatDropsPackets(): Promise<number> {
  const worker = new Worker(BLOCKED_LISTENER, { eval: true });
  const [port] = (await once(worker, 'message')) as [number];
  const queued = [connect(port, '127.0.0.1'), connect(port, '127.0.0.1')];
  onTestFinished(async () => {
    for (const socket of queued) socket.destroy();
    await worker.terminate();
  });
  await Promise.all(queued.map((socket) => once(socket, 'connect')));
  return port;
}

/** Returns a port of 127.0.0.1 that accepts connections and never sends a byte. */
export async function portThatStaysSilent(): Promise<number> {
  const server = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Returns a function that lists the sockets which grpc-js has opened to `ports` since this call. */
export function recordSockets(...ports: readonly number[]): () => readonly Socket[] {
  const spy = vi.spyOn(net, 'connect');
  onTestFinished(() => spy.mockRestore());
  const isWanted = (options: unknown): boolean => ports.includes((options as { port: number }).port);
  return () =>
    spy.mock.results
      .filter(({ type }, call) => type === 'return' && isWanted(spy.mock.calls[call]?.[0]))
      .map(({ value }) => value as Socket);
}
