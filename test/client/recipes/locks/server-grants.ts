/** Inspects the grants of an in-process member, and force-releases them as an operator would. */
import {
  CoordinationDefinition,
  GrantDescribeRequest,
  GrantDescribeResponse,
  GrantForceRequest,
  type GrantQueue,
} from '../../../../proto/gen/quorate/v1/coordination.ts';
import type { RunningServer } from '../../../../server/index.ts';

export class ServerGrants {
  readonly #server: RunningServer;

  constructor(server: RunningServer) {
    this.#server = server;
  }

  async force(name: string, token: number): Promise<void> {
    const request = { name: Buffer.from(name), token: BigInt(token), reason: 'a test' };
    await this.#call('Force', GrantForceRequest.encode(request).finish());
  }

  async queueOf(name: string): Promise<{ granted: number; waiting: number }> {
    const queue = await this.describe(name);
    return { granted: queue?.granted.length ?? 0, waiting: queue?.waitingCount ?? 0 };
  }

  /** Returns the total number of changes to all grants. */
  async changes(): Promise<number> {
    return Number((await this.describe('any'))?.change);
  }

  async untilWaiting(name: string, waiting: number): Promise<void> {
    while ((await this.queueOf(name)).waiting !== waiting) await new Promise((resolve) => setTimeout(resolve, 5));
  }

  /** Returns the holders and waiters of a name, or undefined if the member reports none. */
  async describe(name: string): Promise<GrantQueue | undefined> {
    const request = GrantDescribeRequest.fromPartial({ name: Buffer.from(name) });
    const answer = await this.#call('Describe', GrantDescribeRequest.encode(request).finish());
    return GrantDescribeResponse.decode(answer).queues[0];
  }

  #call(method: string, request: Uint8Array): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      this.#server.inProcess.unary(
        `/${CoordinationDefinition.fullName}/${method}`,
        request,
        { timeoutMs: 10_000 },
        (status, answer) =>
          status.name === 'OK' && answer !== undefined ? resolve(answer) : reject(new Error(status.text)),
      );
    });
  }
}
