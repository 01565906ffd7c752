import { describe, expect, it } from 'vitest';
import { startWithClients } from '../../fixture.ts';

/** Longer than the timeout of one attempt to store the result, and shorter than `lockTtl`. */
const OUTAGE_MS = 45_000;

describe('the transaction with which once stores its result and releases its lock', () => {
  it.each(['request', 'reply'])('is completed after a lost %s, even past the timeout of the call', async (lost) => {
    const { cluster, client, other, sleep } = await startWithClients();
    const run = (): string => {
      if (lost === 'reply') cluster.dropNextReply(client, { isolateFor: OUTAGE_MS });
      else void sleep(OUTAGE_MS).then(cluster.isolate(client));
      return 'first';
    };
    const result = client.once('k', run, { lockTtl: 600_000, timeout: 1_000 });
    expect(await cluster.advanceUntil(result, { timeLimit: 2 * OUTAGE_MS })).toBe('first');
    expect(await other.once('k', () => 'second')).toBe('first');
    await other.kv.delete('once/k');
    expect(await cluster.advanceUntil(other.once('k', () => 'third'))).toBe('third');
  });

  it('is completed after a lost reply while the client closes', async () => {
    const { cluster, client } = await startWithClients();
    const run = (): string => {
      cluster.dropNextReply(client, { isolateFor: OUTAGE_MS });
      return 'first';
    };
    const result = client.once('k', run, { lockTtl: 600_000 });
    await cluster.advance(100);
    void client.close({ timeout: 2 * OUTAGE_MS });
    expect(await cluster.advanceUntil(result, { timeLimit: 2 * OUTAGE_MS })).toBe('first');
  });
});
