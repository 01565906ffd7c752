/** Tests that a new bootstrap waits, for a limited time, for later members that may still have data. */
import { afterEach, expect, it, vi } from 'vitest';
import { LaterMembers } from '../../../server/bootstrap/later-members.js';
import { endpointUrl } from '../../../server/lib/endpoint-url.js';
import { freePort } from '../../harness/ports.js';

afterEach(() => vi.restoreAllMocks());

it('bootstrap waits up to a minute for an unreachable pod whose DNS name resolves, since it may hold cluster data', async () => {
  const port = await freePort();
  const named = new LaterMembers([endpointUrl('localhost', port, 'http')], undefined);
  const { descriptions, reasons } = await named.poll();
  expect(descriptions).toEqual([]);
  expect(reasons).toEqual([expect.stringContaining(`http://localhost:${port}: `)]);
  const now = performance.now();
  vi.spyOn(performance, 'now').mockReturnValue(now + 60_000);
  expect((await named.poll()).reasons).toEqual([]);
  const address = new LaterMembers([endpointUrl('127.0.0.1', port, 'http')], undefined);
  expect((await address.poll()).reasons).toEqual([]);
});
