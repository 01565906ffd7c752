/** Whoever founds a cluster anew waits for a member that may still have data, but not for ever. */
import { afterEach, expect, it, vi } from 'vitest';
import { LaterMembers } from '../../../server/bootstrap/later-members.js';
import { endpointUrl } from '../../../server/lib/endpoint-url.js';
import { freePort } from '../../harness/ports.js';

afterEach(() => vi.restoreAllMocks());

it('waits a minute for one whose name is known, and for no address alone', async () => {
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
