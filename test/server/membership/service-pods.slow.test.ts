import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type DnsSettings, isServicePod } from '../../../server/membership/service-pods.ts';
import { DnsServer } from '../../harness/dns-server.ts';

const IP = '10.0.0.1';
const PEER = 'q-1.peers.shop.svc.cluster.local';

/** Returns the DNS settings of a pod in the namespace `shop`. Its name server has these names for the address IP. */
async function podDns(names: readonly string[]): Promise<DnsSettings> {
  const server = new DnsServer();
  server.pointers.set('1.0.0.10.in-addr.arpa', names);
  const servers = [await server.listen()];
  onTestFinished(() => server.close());
  const folder = await mkdtemp(join(tmpdir(), 'quorate-pod-dns-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const resolvConf = join(folder, 'resolv.conf');
  await writeFile(resolvConf, 'options ndots:5\nsearch shop.svc.cluster.local svc.cluster.local cluster.local\n');
  return { resolvConf, servers, timeoutMs: 60_000 };
}

it.each(['peers', 'peers.shop', 'peers.shop.svc.cluster.local', 'peers.shop.svc.cluster.local.'])(
  "the reverse DNS check of a peer accepts a pod in several Kubernetes Services if one is the cluster's (%s)",
  async (service) => {
    const dns = await podDns(['a.first.shop.svc.cluster.local', PEER, 'a.last.shop.svc.cluster.local']);
    expect(await isServicePod(IP, `q-0.${service}`, dns)).toBe(true);
  },
);

it.each([
  ['no name', []],
  ['a name in another Service', ['q-1.other.shop.svc.cluster.local']],
  ['a name in another namespace', ['q-1.peers.staging.svc.cluster.local']],
  ['a name in another cluster domain', ['q-1.peers.shop.svc.west.local']],
])(
  "the reverse DNS check of a peer rejects an address outside the cluster's Kubernetes Service: it has %s",
  async (_, names) => {
    expect(await isServicePod(IP, 'q-0.peers', await podDns(names))).toBe(false);
  },
);

it('the reverse DNS check of a peer rejects an address if the name server does not respond', async () => {
  const silent = createSocket('udp4').bind(0, '127.0.0.1');
  onTestFinished(() => void silent.close());
  await once(silent, 'listening');
  const dns = { resolvConf: '', servers: [`127.0.0.1:${silent.address().port}`], timeoutMs: 10 };
  expect(await isServicePod(IP, 'q-0.peers', dns)).toBe(false);
});
