/** Runs the code fragments of the recipe contract and the guide to failures, and checks what their comments state. */
import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { isQuorateError } from '../../../client/index.ts';
import { errorOf, startCluster, startWithClients } from '../fixture.ts';

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
const contract = read('contributing/recipe-contract.md');
const guide = read('docs/guides/failures.md');

function exampleOf(page: string, heading: string): string {
  return new RegExp(`## ${heading}.*?\`\`\`ts\n(.*?)\n\`\`\``, 's').exec(page)?.[1] ?? expect.unreachable(heading);
}

function run(code: string | undefined, variables: object): Promise<unknown> {
  return compileFunction(`return (async () => {${code}\n})()`, Object.keys(variables))(...Object.values(variables));
}

describe('the example of the recipe contract', () => {
  it('leaves a job unfinished on SIGTERM', async () => {
    const { cluster, client, other } = await startWithClients();
    const process = new EventEmitter();
    const send = vi.fn<() => void>(() => process.emit('SIGTERM'));
    const options = { value: z.object({ recipients: z.array(z.string()) }) };
    const queue = client.queue('mail', options);
    await queue.add({ recipients: ['a', 'b'] });
    await cluster.advanceUntil(run(exampleOf(guide, 'Stop'), { client, process, queue, send }));
    const redelivered = new Promise(
      (resolve) => void other.queue('mail', options).process(({ value }) => resolve(value)),
    );
    expect(await cluster.advanceUntil(redelivered)).toEqual({ recipients: ['a', 'b'] });
    expect(send).toHaveBeenCalledOnce();
  });

  it('waits through an outage, or times out after 2 s or 5 s', async () => {
    const { cluster, client, sleep } = await startWithClients();
    void sleep(20_000).then(cluster.isolate(client));
    const start = cluster.now;
    const results = exampleOf(guide, 'Timeouts')
      .split('\n')
      .map((line) =>
        run(line, { client, writeReport: () => undefined }).catch(() => Math.floor((cluster.now - start) / 1_000)),
      );
    expect(await cluster.advanceUntil(Promise.all(results))).toEqual([undefined, 2, 5]);
  });

  it('retries only if the callback never started', async () => {
    const { cluster, client, other } = await startWithClients();
    const retryLater = vi.fn<() => void>();
    const variables = { client, isQuorateError, retryLater, chargeCard: () => client.kv.put('', '') };
    expect(await errorOf(cluster, run(exampleOf(contract, 'Outcome'), variables))).toMatchObject({
      outcome: 'unknown',
    });
    await cluster.advanceUntil(other.locks.request('invoice/7', () => run(exampleOf(contract, 'Outcome'), variables)));
    expect(retryLater).toHaveBeenCalledOnce();
  });

  it.each(['INVALID_ARGUMENT', 'INVALID_VALUE'])('rejects with %s', async (code) => {
    const cluster = await startCluster();
    const connect = (_endpoint: string, options: object) => cluster.connect('client', options);
    const [first, ...lines] = exampleOf(contract, 'Arguments').split('\n');
    const program = `${first}\n${lines.find((line) => line.includes(code))}`;
    expect(await errorOf(cluster, run(program, { connect, z }))).toMatchObject({ code });
  });
});
