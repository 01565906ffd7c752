/** Tests the process warnings that a client without a logger emits about its leases. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createWarningLogger } from '../../../client/lib/logger.ts';
import { startCluster } from '../fixture.ts';
import { connectSettings } from '../fixture-internals.ts';
import { allowWarnings } from '../../harness/warnings.ts';

allowWarnings(/lease \w+ is lost/, /warning \d+/);

describe('the default logger', () => {
  const warnings: string[] = [];
  const onWarning = ({ name, message }: Error): void => void warnings.push(`${name}: ${message}`);

  beforeEach(() => {
    warnings.length = 0;
    process.on('warning', onWarning);
  });
  afterEach(() => {
    process.off('warning', onWarning);
  });

  it('emits a process warning for a lost lease', async () => {
    const cluster = await startCluster();
    const { endpoints, ...settings } = await connectSettings(cluster, 'client');
    const client = await connect(endpoints, settings);
    const lease = await client.lease.grant({ ttl: 2_000 });
    const other = await cluster.connect('other');
    await other.lease.revoke(lease.id);
    await cluster.advance(lease.ttlMs);
    expect(lease.state).toBe('lost');
    await cluster.advanceUntil(Promise.all([client.close(), other.close()]));
    // Node.js emits process warnings asynchronously.
    await new Promise((done) => setImmediate(done));
    expect(warnings).toEqual([
      `QuorateWarning: lease ${lease.id} is lost: it expired in an outage or behind a blocked event loop, was revoked elsewhere, or the cluster was replaced. Its keys are deleted with it`,
    ]);
  });

  it('emits at most 20 warnings per minute', async () => {
    const logger = createWarningLogger();
    for (let count = 1; count <= 30; count += 1) logger.warn(`warning ${count}`);
    logger.info('no warning');
    await new Promise((done) => setImmediate(done));
    expect([warnings.length, warnings.at(-1)]).toEqual([
      20,
      'QuorateWarning: warning 20. Further warnings are suppressed for the rest of this minute',
    ]);
  });
});

it('the leaseGranted diagnostics event reports the requested TTL', async () => {
  const events: unknown[] = [];
  const record = (event: unknown): void => void events.push(event);
  const cluster = await startCluster();
  const client = await cluster.connect('client');
  subscribe('quorate:lease', record);
  await client.lease.grant({ ttl: 4_500 }).finally(() => unsubscribe('quorate:lease', record));
  await cluster.advanceUntil(client.close());
  expect(events).toMatchObject([{ kind: 'leaseGranted', requestedMs: 4_500 }]);
});
