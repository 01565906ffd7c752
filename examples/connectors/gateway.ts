/** Answers `GET /DEVICE` on the instance that runs the device's item, whichever instance receives the request. */
import { once } from 'node:events';
import type { RequestListener } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, type WorkItem, workSet } from 'quorate';
import { z } from 'zod';

type Reply = [status: number, body?: string];

/** How long a request waits for an owner. A crashed owner keeps its items for the `ttl` of `run`, 10 s by default. */
const RETRY_MS = 20_000;

/** `address` is the URL at which the other instances reach the returned listener. */
export function startGateway(client: Client, address: string): RequestListener {
  const devices = workSet(client, 'devices', { prefix: 'devices/', value: z.string() });
  const local = new Map<string, WorkItem<string>>();

  async function hold(item: WorkItem<string>): Promise<void> {
    local.set(item.key, item);
    if (!item.signal.aborted) await once(item.signal, 'abort');
    if (local.get(item.key) === item) local.delete(item.key);
  }
  void devices.run(hold, { address });

  async function respond(key: string, isForwarded: boolean): Promise<Reply> {
    const item = local.get(key);
    if (item !== undefined) return [200, `${item.value} at ${address}`];
    if (isForwarded) return [503]; // the item has moved, or waits for its retry
    const status = await devices.status(key);
    if (status === null) return [404];
    if (status.address === undefined) return [status.state === 'invalid' ? 500 : 503];
    const options = { headers: { 'x-forwarded-once': '1' }, signal: AbortSignal.timeout(5_000) };
    const response = await fetch(`${status.address}/${key}`, options);
    return [response.status, await response.text()];
  }

  async function respondWithRetries(key: string, isForwarded: boolean): Promise<Reply> {
    const deadline = performance.now() + RETRY_MS;
    for (;;) {
      const reply = await respond(key, isForwarded).catch((): Reply => [503]);
      const mayRetry = !isForwarded && client.state !== 'closed' && performance.now() < deadline;
      if (reply[0] !== 503 || !mayRetry) return reply;
      await sleep(200);
    }
  }

  return ({ url = '', headers }, response) => {
    const key = /^\/([\w-]+)$/.exec(url)?.[1];
    if (key === undefined) return void response.writeHead(404).end();
    const replying = respondWithRetries(key, 'x-forwarded-once' in headers);
    void replying.then(([status, body]) => response.writeHead(status).end(body));
  };
}
