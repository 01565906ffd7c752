import { once } from 'node:events';
import { connect } from 'node:net';
import { networkInterfaces } from 'node:os';
import { expect, it, onTestFinished } from 'vitest';
import { ProbeServer } from '../../../../server/http/probe-server.ts';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { Listeners } from '../../../../server/rpc/listener/listeners.ts';
import { freePort } from '../../../harness/ports.ts';

const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'));

it('a dual-stack listener counts IPv4 and IPv6 clients against the same connection limit', async () => {
  const callers: unknown[] = [];
  const listeners = new Listeners({
    clock: systemClock,
    logger: silentLogger,
    connectionsMax: 1,
    onConnection: (socket) => void callers.push(socket.resume().remoteAddress),
  });
  onTestFinished(() => {
    listeners.stopListening();
    listeners.destroyConnections();
  });
  const port = await freePort();
  await listeners.listen([endpointUrl('0.0.0.0', port)]);
  const first = connect(port, '127.0.0.1').on('error', () => undefined);
  first.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
  await expect.poll(() => callers).toEqual(['127.0.0.1']);
  await once(connect(port, hasIpv6 ? '::1' : '127.0.0.1').resume(), 'close', { signal: AbortSignal.timeout(5000) });
  first.destroy();
});

it('the client and metrics listeners on 0.0.0.0 log whether they also accept IPv6', async () => {
  const logged: string[] = [];
  const logger = { ...silentLogger, info: (message: string) => void logged.push(message) };
  const listeners = new Listeners({ clock: systemClock, logger, onConnection: () => undefined });
  const probes = new ProbeServer(() => 0);
  onTestFinished(() => {
    listeners.stopListening();
    return probes.close();
  });
  await listeners.listen([endpointUrl('0.0.0.0', await freePort())]);
  await probes.listen([endpointUrl('0.0.0.0', await freePort())], logger);
  expect(logged).toEqual(Array(2).fill(expect.stringMatching(/^listening on IPv4 (and IPv6|only)$/)));
  if (!hasIpv6) return;
  const port = await freePort();
  await probes.listen([endpointUrl('::1', port), endpointUrl('0.0.0.0', port)], logger);
  expect(logged.slice(1)).toEqual(['listening on IPv4 and IPv6', 'listening on IPv4 only']);
});
