/** Peers whose DNS records are stale. Members listen on 127.0.0.1, the source address of loopback connections. */
import dns from 'node:dns';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createConfig } from '../../../../server/config/config.js';
import { type Clock, systemClock } from '../../../../server/lib/clock.js';
import { endpointUrl } from '../../../../server/lib/endpoint-url.js';
import { silentLogger } from '../../../../server/lib/logger.js';
import { sourceIpOf } from '../../../../server/rpc/peer/address-hints.js';
import { GrpcPeerTransport, type PeerTransportParts } from '../../../../server/rpc/peer/peer-transport.js';
import { PeerAddresses } from '../../../../server/storage/data-dir/peer-addresses.js';
import { Certificates } from '../../../../server/tls/certificates.js';
import { Authority } from '../../../harness/certificates.js';
import { freePort } from '../../../harness/ports.js';

const NAME = 'two.quorate.test';
const OTHER_IP = '127.0.0.2';
/** The fake resolver's record for NAME. Undefined means NXDOMAIN. */
let record: string | undefined;
const ends: (() => unknown)[] = [];

async function resolve(host: string): Promise<dns.LookupAddress[]> {
  const address = host === NAME ? record : host;
  if (address === undefined) throw Object.assign(new Error(`ENOTFOUND ${host}`), { code: 'ENOTFOUND' });
  return [{ address, family: 4 }];
}

beforeEach(() => {
  record = undefined;
  const lookup = (host: string, ...rest: unknown[]): void => {
    const done = rest.pop() as (...result: unknown[]) => void;
    const wantsAll = (rest[0] as dns.LookupOptions | undefined)?.all === true;
    resolve(host).then((found) => (wantsAll ? done(null, found) : done(null, found[0]?.address, 4)), done);
  };
  vi.spyOn(dns, 'lookup').mockImplementation(lookup as never);
  vi.spyOn(dns.promises, 'lookup').mockImplementation(resolve as never);
  vi.spyOn(dns.promises, 'resolveTxt').mockResolvedValue([]);
});
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
  vi.restoreAllMocks();
});

/** Handshake timeouts and keepalives never fire, so a test passes only if no link waits for them. */
const clock: Clock = { ...systemClock, setTimer: (call, ms) => systemClock.setTimer(call, ms < 2_000 ? ms : 600_000) };

/** Accepts connections at OTHER_IP, and forwards them to 127.0.0.1 until `freeze` makes it discard all data. */
async function proxy(port: number): Promise<{ freeze(): void }> {
  const sockets: Socket[] = [];
  let isFrozen = false;
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => undefined));
    if (isFrozen) return;
    const target = connect(port, '127.0.0.1').on('error', () => isFrozen || socket.destroy());
    sockets.push(target);
    socket.on('data', (data) => isFrozen || target.write(data));
    target.on('data', (data) => isFrozen || socket.write(data));
  });
  await once(server.listen(port, OTHER_IP), 'listening');
  ends.push(() => [server.close(), ...sockets.map((socket) => socket.destroy())]);
  return { freeze: () => void (isFrozen = true) };
}

describe.each(['builtin', 'grpc-js'] as const)('with the %s gRPC server', (grpcServer) => {
  async function start(memberId: bigint, parts: Partial<PeerTransportParts>) {
    const logged: string[] = [];
    const problems: string[] = [];
    const log = (text: string): void => void logged.push(text);
    const warn = (text: string, facts?: object): void =>
      void problems.push([text, ...Object.values(facts ?? {})].join());
    const transport = new GrpcPeerTransport({
      ...{ grpcServer, clock, identity: { memberId, clusterId: 7n }, listen: [endpointUrl('127.0.0.1', 0)] },
      ...{ peers: new Map(), logger: { debug: log, info: log, warn, error: warn }, ...parts },
    });
    ends.push(() => transport.stop());
    await transport.listen();
    await transport.start({ receive: () => undefined, receiveSnapshot: async () => 9, unreachable: () => undefined });
    return { transport, logged, problems, urls: transport.listening.map(({ url }) => url) };
  }

  type Member = Awaited<ReturnType<typeof start>>;
  const dialing = (port: number, scheme = 'http') => ({ peers: new Map([[2n, [`${scheme}://${NAME}:${port}`]]]) });
  const startTwo = (one: Member, port: number, parts: Partial<PeerTransportParts> = {}) =>
    start(2n, { listen: [endpointUrl('127.0.0.1', port)], peers: new Map([[1n, one.urls]]), ...parts });
  const connected = ({ transport }: Member) => expect.poll(() => transport.levelOf(2n)).toBeDefined();
  const sendSnapshot = ({ transport }: Member) =>
    transport.sendSnapshot(2n, { term: 1, nextChunk: async () => undefined });

  it('a member abandons a hanging attempt, and sends snapshots to the source address too', async () => {
    const port = await freePort();
    record = OTHER_IP;
    (await proxy(port)).freeze();
    const one = await start(1n, dialing(port));
    await startTwo(one, port);
    await connected(one);
    expect(await sendSnapshot(one)).toBe(9);
  });

  it('a member reaches a new member whose name does not resolve yet', async () => {
    const port = await freePort();
    const one = await start(1n, {});
    await startTwo(one, port, { identity: { memberId: 2n, clusterId: 7n, peerUrls: [`http://${NAME}:${port}`] } });
    await connected(one);
  });

  it('a member replaces a link only when the peer has restarted', async () => {
    const port = await freePort();
    record = OTHER_IP;
    const oldAddress = await proxy(port);
    const before = await start(2n, { listen: [endpointUrl('127.0.0.1', port)] });
    const one = await start(1n, dialing(port));
    await connected(one);
    before.transport.update(new Map([[1n, one.urls]]), new Set());
    await expect.poll(() => before.transport.levelOf(1n)).toBeDefined();
    expect(one.problems).toEqual([]);
    oldAddress.freeze();
    await before.transport.stop();
    await startTwo(one, port);
    await expect.poll(() => one.logged.filter((line) => line === 'peer connected')).toHaveLength(2);
    expect(one.problems.join()).toContain('the peer has restarted');
  });

  it('a member uses DNS, and logs no error, if the source address leads to itself', async () => {
    const port = await freePort();
    const one = await start(1n, { ...dialing(port), listen: [endpointUrl('127.0.0.1', port)] });
    await startTwo(one, port, { listen: [endpointUrl(OTHER_IP, port)] });
    await expect.poll(() => one.logged).toContain('peer refused');
    record = OTHER_IP;
    await connected(one);
    expect(one.problems).toEqual([]);
  });

  it('a member of another cluster provides no hint', async () => {
    const port = await freePort();
    const hints = new Map<bigint, string>();
    const one = await start(1n, { ...dialing(port), hints });
    await startTwo(one, port, { identity: { memberId: 2n, clusterId: 8n } });
    await expect.poll(() => one.problems.join()).toContain('cluster id mismatch');
    expect(hints.size).toBe(0);
  });

  it('a restarted member dials the addresses that its previous process saw', async () => {
    const port = await freePort();
    await start(2n, { listen: [endpointUrl('127.0.0.1', port)] });
    await connected(await start(1n, { ...dialing(port), hints: new Map([[2n, '127.0.0.1']]) }));
  });

  it('TLS verifies the advertised name, not the source address', async () => {
    const authority = new Authority();
    const secure = (name: string, san: string, port: number) => {
      const { certFile, keyFile } = authority.issue(name, { san });
      const files = {
        'peer-cert-file': certFile,
        'peer-key-file': keyFile,
        'peer-trusted-ca-file': authority.certFile,
      };
      const certificates = new Certificates({ settings: createConfig(files).peerTls, clock, logger: silentLogger });
      ends.push(() => certificates.close());
      return { certificates, listen: [endpointUrl('127.0.0.1', port, 'https')] };
    };
    const port = await freePort();
    const one = await start(1n, { ...dialing(port, 'https'), ...secure('one', 'IP:127.0.0.1', 0) });
    const wrong = await startTwo(one, port, secure('wrong', 'IP:127.0.0.1', port));
    await expect.poll(() => one.logged).toContain('peer not reached at its address hint');
    expect(one.logged).not.toContain('peer connected');
    await wrong.transport.stop();
    await startTwo(one, port, secure('two', `DNS:${NAME}`, port));
    await connected(one);
    expect(await sendSnapshot(one)).toBe(9);
  });
});

it('sourceIpOf accepts IPv4, mapped IPv4 and IPv6 addresses', () => {
  const addresses = ['10.0.0.1:5', '::ffff:10.0.0.1:5', 'fd00::1:5', 'fe80::1%eth0:5', ':0'];
  expect(addresses.map(sourceIpOf)).toEqual(['10.0.0.1', '10.0.0.1', 'fd00::1', undefined, undefined]);
});

it('PeerAddresses keeps addresses across restarts, and skips damaged and truncated lines', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-peer-addresses-'));
  ends.push(() => rm(folder, { recursive: true }));
  const file = join(folder, 'peer-addresses');
  await writeFile(file, 'a 10.0.0.1\nb 10.0.0.2\nc 10.0\nd 10.0.0.4');
  const addresses = await PeerAddresses.load(folder, silentLogger);
  addresses.delete(0xbn);
  addresses.set(0xen, 'fd00::5');
  await expect.poll(() => readFile(file, 'utf8')).toBe('a 10.0.0.1\ne fd00::5\n');
});
