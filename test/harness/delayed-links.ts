/**
 * Runs latency proxies in a child process, so that a busy test process cannot delay peer traffic further. This module
 * is both the controller and, when forked, the child process.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { FaultProxy } from './fault-proxy.ts';

type Order =
  | { readonly kind: 'open'; readonly target: string }
  /** `place` is the proxy's index in the order of opening. */
  | { readonly kind: 'delay'; readonly place: number; readonly delayMs: number };

const marker = 'delayed-links';

export class DelayedLinks {
  readonly #process: ChildProcess;

  constructor() {
    this.#process = fork(fileURLToPath(import.meta.url), [marker], { execArgv: [] });
  }

  /**
   * Opens a proxy for `target` (host:port), initially without delay, and returns its address. Calls must not overlap.
   */
  async open(target: string): Promise<string> {
    this.#send({ kind: 'open', target });
    const [endpoint] = await once(this.#process, 'message');
    return String(endpoint);
  }

  /** Sets the latency toward the member of the `place`-th opened proxy, counting from 0. */
  delay(place: number, delayMs: number): void {
    this.#send({ kind: 'delay', place, delayMs });
  }

  async end(): Promise<void> {
    const exited = once(this.#process, 'exit');
    this.#process.kill('SIGKILL');
    await exited;
  }

  #send(order: Order): void {
    this.#process.send(order);
  }
}

function serve(): void {
  const proxies: FaultProxy[] = [];
  const obey = async (order: Order): Promise<void> => {
    if (order.kind === 'open') {
      const proxy = await FaultProxy.start(order.target);
      proxies.push(proxy);
      process.send?.(proxy.endpoint);
      return;
    }
    const proxy = proxies[order.place];
    if (proxy !== undefined) proxy.requestDelayMs = order.delayMs;
  };
  process.on('message', (order: Order) => void obey(order));
  // Exit when the parent is gone, because nothing else would stop this process.
  process.on('disconnect', () => process.exit());
}

if (process.argv[2] === marker) serve();
