/** Peers whose DNS records are stale. Members listen on 127.0.0.1, the source address of loopback connections. */
import dns from 'node:dns';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createConfig } from '../../../../server/config/config.ts';
import { type Clock, systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { memoryHints, sourceIpOf } from '../../../../server/rpc/peer/address-hints.ts';
import { hello } from '../../../../server/rpc/peer/peer-frames.ts';
import { GrpcPeerTransport, type PeerTransportDeps } from '../../../../server/rpc/peer/peer-transport.ts';
import { PeerAddresses } from '../../../../server/membership/peer-addresses.ts';
import { Certificates } from '../../../../server/tls/certificates.ts';
import { Authority } from '../../../harness/certificates.ts';
import { freePort } from '../../../harness/ports.ts';

const NAME = 'two.quorate.test';
const OTHER_IP = '127.0.0.2';
/** The fake resolver's record for NAME. Undefined means NXDOMAIN. */
let record: string | undefined;
const cleanups: (() => unknown)[] = [];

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
  for (const end of cleanups.splice(0).reverse()) await end();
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
  cleanups.push(() => [server.close(), ...sockets.map((socket) => socket.destroy())]);
  return { freeze: () => void (isFrozen = true) };
}

async function dataDir(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-peer-addresses-'));
  cleanups.push(() => rm(folder, { recursive: true, maxRetries: 3 }));
  return folder;
}

/** Loads the hints of a pod whose Service has pods at these addresses. */
function load(folder: string, podIps = ['127.0.0.1']): Promise<PeerAddresses | undefined> {
  const config = createConfig({ 'data-dir': folder, name: 'q-0', 'peer-service': 'peers' });
  return PeerAddresses.load(
    config,
    silentLogger,
    async (ip, ownHost) => ownHost === 'q-0.peers' && podIps.includes(ip),
  );
}
const saved = (folder: string) => readFile(join(folder, 'peer-addresses'), 'utf8');

describe.each(['builtin', 'grpc-js'] as const)(
  'dialing a peer at its last seen IP when DNS is stale (%s gRPC server)',
  (grpcServer) => {
    async function start(memberId: bigint, deps: Partial<PeerTransportDeps>) {
      const logged: string[] = [];
      const problems: string[] = [];
      const refusals: unknown[] = [];
      const log = (text: string, facts?: { reason?: unknown }): void => {
        logged.push(text);
        if (text === 'peer refused') refusals.push(facts?.reason);
      };
      const warn = (text: string, facts?: { reason?: unknown }): void => {
        problems.push([text, ...Object.values(facts ?? {})].join());
        if (text === 'peer refused') refusals.push(facts?.reason);
      };
      const transport = new GrpcPeerTransport({
        grpcServer,
        clock,
        identity: { memberId, clusterId: 7n },
        listen: [endpointUrl('127.0.0.1', 0)],
        peers: new Map(),
        logger: { debug: log, info: log, warn, error: warn },
        ...deps,
      });
      cleanups.push(() => transport.stop());
      await transport.listen();
      await transport.start({
        receive: () => undefined,
        receiveSnapshot: async () => 9,
        exited: () => undefined,
        unreachable: () => undefined,
      });
      return { transport, logged, problems, refusals, urls: transport.listening.map(({ url }) => url) };
    }

    type Member = Awaited<ReturnType<typeof start>>;
    const dialing = (port: number, scheme = 'http') => ({ peers: new Map([[2n, [`${scheme}://${NAME}:${port}`]]]) });
    const startTwo = (one: Member, port: number, deps: Partial<PeerTransportDeps> = {}) =>
      start(2n, { listen: [endpointUrl('127.0.0.1', port)], peers: new Map([[1n, one.urls]]), ...deps });
    const connected = ({ transport }: Member) => expect.poll(() => transport.levelOf(2n)).toBeDefined();
    const sendSnapshot = ({ transport }: Member) =>
      transport.sendSnapshot(2n, { term: 1, nextChunk: async () => undefined });

    it('a member connects and sends a snapshot although the address from DNS hangs', async () => {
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

    it('a member keeps its open connection when the peer dials back, unless the peer has restarted', async () => {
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

    it('a member falls back to DNS, and logs no error, if it reaches itself at that IP', async () => {
      const port = await freePort();
      const one = await start(1n, { ...dialing(port), listen: [endpointUrl('127.0.0.1', port)] });
      await startTwo(one, port, { listen: [endpointUrl(OTHER_IP, port)] });
      await expect.poll(() => one.logged).toContain('peer refused');
      record = OTHER_IP;
      await connected(one);
      expect(one.problems).toEqual([]);
    });

    it('the source IP of a member of another cluster is not recorded', async () => {
      const port = await freePort();
      const hints = memoryHints();
      const one = await start(1n, { ...dialing(port), hints });
      await startTwo(one, port, { identity: { memberId: 2n, clusterId: 8n } });
      await expect.poll(() => one.problems.join()).toContain('cluster id mismatch');
      expect(hints.get(2n)).toBeUndefined();
    });

    /** Connects members 1 and 2 without a DNS record for member 2, and stops both once member 1 has saved its hint. */
    async function stoppedPair() {
      const [port, first, second] = [await freePort(), await dataDir(), await dataDir()];
      const one = await start(1n, { ...dialing(port), hints: await load(first) });
      const hintsOfTwo = await load(second);
      const two = await startTwo(one, port, { hints: hintsOfTwo });
      await connected(one);
      await expect.poll(() => saved(first)).toContain('127.0.0.1');
      for (const { transport } of [one, two]) await transport.stop();
      return { port, first, second, hintsOfTwo, listen: [endpointUrl('127.0.0.1', port)] };
    }

    it('a restarted member dials the IPs that it stored before the restart', async () => {
      const { port, first, hintsOfTwo, listen } = await stoppedPair();
      await start(2n, { listen, hints: hintsOfTwo });
      await connected(await start(1n, { ...dialing(port), hints: await load(first) }));
    });

    it('a member started from copied data at another site does not dial the original cluster', async () => {
      const { port, first, hintsOfTwo, listen } = await stoppedPair();
      const original = await start(2n, { listen, hints: hintsOfTwo });
      const copy = await start(1n, { ...dialing(port), hints: await load(first, [OTHER_IP]) });
      await expect.poll(() => copy.logged.filter((line) => line === 'peer not reached').length).toBeGreaterThan(4);
      expect([copy.logged.includes('peer connected'), original.refusals]).toEqual([false, []]);
    });

    it("the connection is rejected if that IP now runs a member with a copy of the peer's data directory", async () => {
      const { port, first, second, listen } = await stoppedPair();
      const copy = await start(2n, { listen, hints: await load(second) });
      await start(1n, { ...dialing(port), hints: await load(first) });
      await expect.poll(() => copy.refusals[0]).toContain('data directory mismatch');
    });

    it.each([0n, 1n])(
      'another cluster at that IP rejects the connection despite equal cluster and member IDs (removed ID: %s)',
      async (removed) => {
        const { port, first, listen } = await stoppedPair();
        const stranger = await start(2n, { listen });
        stranger.transport.update(new Map(), new Set([removed]));
        const one = await start(1n, { ...dialing(port), hints: await load(first) });
        await expect.poll(() => stranger.refusals[0]).toContain('data directory mismatch');
        expect([one.transport.levelOf(2n), one.problems, stranger.problems]).toEqual([undefined, [], []]);
      },
    );

    it("an unrelated cluster that takes over the peer's IP rejects a snapshot meant for the peer", async () => {
      const port = await freePort();
      const listen = [endpointUrl('127.0.0.1', port)];
      // Without timers, the link keeps its hinted route after the peer stops.
      const stopped: Clock = { ...clock, setTimer: (call) => clock.setTimer(call, 600_000) };
      const one = await start(1n, { ...dialing(port), clock: stopped });
      const two = await startTwo(one, port);
      await connected(one);
      await two.transport.stop();
      await start(2n, { listen });
      await expect(sendSnapshot(one)).rejects.toThrow('data directory mismatch');
    });

    it.each(['DNS', 'a copied data directory'])(
      'a member rejects a peer from another Kubernetes namespace that found its address through %s',
      async (way) => {
        const { port, first, second, listen } = await stoppedPair();
        if (way === 'DNS') record = '127.0.0.1';
        const hints = way === 'DNS' ? undefined : await load(first);
        const identity = (memberId: bigint, namespace: string) => ({ memberId, clusterId: 7n, namespace });
        const two = await start(2n, { listen, identity: identity(2n, 'b'), hints: await load(second) });
        const one = await start(1n, { ...dialing(port), identity: identity(1n, 'a'), hints });
        await expect.poll(() => two.refusals[0]).toContain('namespace mismatch');
        expect(one.transport.levelOf(2n)).toBeUndefined();
      },
    );

    it('a peer that sends no data directory ID is dialed only through DNS', async () => {
      const port = await freePort();
      const hints = memoryHints();
      const one = await start(1n, {
        ...dialing(port),
        hints,
        identity: { memberId: 1n, clusterId: 7n, namespace: 'a' },
      });
      const two = await startTwo(one, port, { hints: { ...memoryHints(), directoryId: 0n } });
      await expect.poll(() => two.transport.levelOf(1n)).toBeDefined();
      expect([hints.get(2n), one.transport.levelOf(2n)]).toEqual([undefined, undefined]);
      record = '127.0.0.1';
      await connected(one);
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
        cleanups.push(() => certificates.close());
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
  },
);

it('sourceIpOf extracts the IP from an IPv4, IPv4-mapped or IPv6 socket address', () => {
  const addresses = ['10.0.0.1:5', '::ffff:10.0.0.1:5', 'fd00::1:5', 'fe80::1%eth0:5', ':0'];
  expect(addresses.map(sourceIpOf)).toEqual(['10.0.0.1', '10.0.0.1', 'fd00::1', undefined, undefined]);
});

it('a peer handshake requires protocol version 2 only if it names the data directory that the peer must have', () => {
  const versionOf = (toDirectoryId?: bigint) =>
    hello({ clusterId: 7n, memberId: 1n }, 2n, 'snapshot', toDirectoryId).protocolVersion;
  expect([versionOf(), versionOf(5n)]).toEqual([1, 2]);
});

it('the cache file of peer IPs keeps addresses across restarts, and its corrupt or truncated lines are skipped', async () => {
  const folder = await dataDir();
  const lines = 'a 10.0.0.1 1\nb 10.0.0.2 2\nc 10.0 3\n8 10.0.0.8 0\n9 10.0.0.9\nd 10.0.0.4 4';
  await writeFile(join(folder, 'peer-addresses'), lines);
  const addresses = await load(folder, ['10.0.0.1', '10.0.0.2', '10.0.0.4', '10.0.0.8', '10.0.0.9']);
  addresses?.delete(0xbn);
  addresses?.set(0xen, { ip: 'fd00::5', directoryId: 5n });
  await expect.poll(() => saved(folder)).toBe('a 10.0.0.1 1\ne fd00::5 5\n');
});

it('a member that loads peer IPs cached by release 0.2.0 keeps only the IPs that DNS confirms', async () => {
  const folder = await dataDir();
  await writeFile(join(folder, 'peer-addresses'), 'self f\na 10.0.0.1 1\nb 10.0.0.2 2\n');
  const addresses = await load(folder, ['10.0.0.2']);
  expect([addresses?.get(0xan), addresses?.get(0xbn)]).toEqual([undefined, { ip: '10.0.0.2', directoryId: 2n }]);
  expect(addresses?.directoryId).not.toBe(0xfn);
});

it('a member stores no peer IPs on disk unless --peer-service (the DNS name of all peers) is set', async () => {
  expect(await PeerAddresses.load(createConfig({ 'data-dir': await dataDir() }), silentLogger)).toBeUndefined();
});
