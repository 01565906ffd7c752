/** One application leaks a resource on a member with default settings, beside an application that behaves well. */
import { readFile } from 'node:fs/promises';
import { connect as connectTcp } from 'node:net';
import { Client as GrpcClient, credentials, Metadata } from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { CLIENT_NAME_HEADER, encodeClientName } from '../../../common/client-name.ts';
import { suggest } from '../../../ctl/output/suggestion.ts';
import { runCtl } from '../../ctl/fake-host.ts';
import { type ClusterMember, withCluster } from '../../harness/cluster.ts';
import { openFrame } from '../../server/rpc/session-client.ts';

const DAY_MS = 86_400_000;
const PATIENT = { timeout: 60_000, connectTimeout: 60_000 };
const BATCH = 250;
const ignore = (): void => undefined;
const same = (bytes: Buffer): Buffer => bytes;

interface Leaker {
  readonly client: Client;
  readonly grpc: GrpcClient;
  readonly port: number;
}

interface Leak {
  readonly name: string;
  /** The resource and the owner that `doctor` must name. Default: `name`, and the client `leaky`. */
  readonly resource?: string;
  readonly owner?: string;
  /** What the leaking SDK client must throw or log. */
  readonly reported?: string;
  readonly hasLeases?: boolean;
  readonly leak: (leaker: Leaker, number: number) => Promise<unknown>;
}

/** Opens a session stream, and resolves after the member's first response. */
function openSession({ grpc }: Leaker, staysOpen: boolean): Promise<unknown> {
  const metadata = Metadata.fromHttp2Headers({ [CLIENT_NAME_HEADER]: encodeClientName('leaky') });
  const stream = grpc.makeBidiStreamRequest('/quorate.v1.Session/Exchange', same, same, metadata);
  stream.write(Buffer.from(openFrame({ clientName: 'leaky' })));
  if (!staysOpen) stream.end();
  return new Promise((resolve) => stream.on('data', resolve).on('error', resolve));
}

const ON_LEASES = { reported: 'client:leaky has', hasLeases: true };
const LOCKS = { ...ON_LEASES, resource: 'locks and waiters' };
const LEAKS: readonly Leak[] = [
  { name: 'leases', ...ON_LEASES, leak: ({ client }) => client.lease.grant({ ttl: DAY_MS }) },
  { name: 'locks', ...LOCKS, leak: ({ client }, n) => client.mutex(`leak/${n}`).acquire({ ttl: DAY_MS }) },
  {
    name: 'waiters',
    ...LOCKS,
    leak: ({ client }, n) =>
      Promise.race([
        client.semaphore(`leak/${n % BATCH}`, { permits: 1 }).acquire({ ttl: DAY_MS }),
        client.kv.delete('none'),
      ]),
    reported: '',
  },
  {
    name: 'watchers',
    reported: 'refused a watch with TOO_MANY_REQUESTS',
    leak: ({ client }, n) =>
      Promise.race([client.watch(`leak/${n}`)[Symbol.asyncIterator]().next(), client.kv.get('none')]),
  },
  { name: 'sessions', leak: (leaker) => openSession(leaker, false) },
  { name: 'streams', leak: (leaker) => openSession(leaker, true) },
  {
    name: 'connections',
    owner: 'host:127.0.0.1',
    leak: ({ port }) =>
      new Promise((resolve) => {
        const socket = connectTcp(port, '127.0.0.1').on('error', ignore).on('data', resolve).on('close', resolve);
        socket.write('GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n');
      }),
  },
];

async function connectAs(endpoint: string, name: string, warn: (message: string) => void = ignore): Promise<Client> {
  const client = await connect(endpoint, { ...PATIENT, name, logger: { ...silentLogger, warn } });
  onTestFinished(() => client.close({ timeout: 1 }));
  return client;
}

/** Uses every resource once. */
async function expectWorking(client: Client): Promise<void> {
  const lease = await client.lease.grant({ ttl: DAY_MS });
  const { revision } = await client.kv.put('good/k', 'v', { lease });
  const watch = client.watch('good/k', { from: revision })[Symbol.asyncIterator]();
  expect(await watch.next()).toMatchObject({ done: false });
  expect(await client.mutex('good').run(() => 'ran')).toBe('ran');
}

it.each(LEAKS)(
  'a leak of $name stops only its owner, and doctor names that owner',
  ({ name, resource = name, owner = 'client:leaky', reported = '', hasLeases, leak }) =>
    withCluster({ program: 'quorate', size: 1, nodeArgs: ['--max-old-space-size=64'] }, async ({ members }) => {
      const member = members[0] as ClusterMember;
      const { endpoint, logFile } = member.spec;
      const ctl = async (...args: string[]): Promise<string> => {
        const { output, errors } = await runCtl(args, { environment: { QUORATE_ENDPOINTS: endpoint } });
        return (errors + output).replaceAll(/\s+/g, ' ');
      };
      const reports: string[] = [];
      const good = await connectAs(endpoint, 'good');
      // The keys shorten the leak. They fill the memory almost to the level of the alert.
      for (let n = 0; n < 16; n += 1) await good.kv.put(`good/${n}`, 'x'.repeat(500_000));
      const port = Number(endpoint.split(':').at(-1));
      const grpc = new GrpcClient(`127.0.0.1:${port}`, credentials.createInsecure());
      onTestFinished(() => grpc.close());
      const leaker = { client: await connectAs(endpoint, 'leaky', (text) => reports.push(text)), grpc, port };
      let count = 0;
      const leakOne = (): Promise<unknown> => leak(leaker, (count += 1)).catch((error) => reports.push(String(error)));
      const leakBatch = (): Promise<unknown> => Promise.all(Array.from({ length: BATCH }, leakOne));
      const refusals = async (): Promise<number> =>
        (await readFile(logFile, 'utf8')).match(/request refused|connection closed/g)?.length ?? 0;
      while ((await refusals()) === 0) await leakBatch();
      await leakBatch();

      await expectWorking(good);
      await expectWorking(await connectAs(endpoint, 'new'));
      const named = new RegExp(`\\d ${resource} take [^,]* of memory, and ${owner} has \\d+ of them`);
      const findings = await ctl('doctor');
      expect(findings, findings).toMatch(named);
      expect(await ctl('du')).toMatch(named);
      expect(reports.join()).toContain(reported);
      expect(await refusals()).toBeLessThan(10);
      if (hasLeases !== true) return;

      expect(await ctl('top', '--times=1', '--interval=100ms')).toContain(`CLIENT REQUESTS/S ${owner} `);
      expect(await ctl('leases', 'revoke-all', owner)).toContain('add --yes');
      expect(await ctl('doctor')).toContain(suggest('leases revoke-all', [owner]));
      expect(await ctl('leases', 'revoke-all', owner, '--yes')).toMatch(/revoking (\d+) leases .* revoked \1 leases/);
      expect(await good.kv.get('good/k')).not.toBeNull();
    }),
);
