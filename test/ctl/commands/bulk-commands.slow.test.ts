/** The commands that make a call for each of many items. */
import { type Client, connect, leaseId, put } from '../../../client/index.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { silentLogger } from '../../../client/lib/logger.ts';
import { formatId } from '../../../common/format.ts';
import type { Host } from '../../../ctl/core/host.ts';
import { CALLS_MAX, LARGE_CALLS_MAX } from '../../../ctl/core/pipeline.ts';
import { Cluster } from '../../../ctl/inspect/cluster.ts';
import { Output } from '../../../ctl/output/output.ts';
import { createConfig, type RunningServer, startServer } from '../../../server/index.ts';
import { QuorateError } from '../../../server/lib/quorate-error.ts';
import { NodeLeaseMember } from '../../../server/member/lease-member.ts';
import { type HostOptions, type Outcome, runCtl } from '../fake-host.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

const COUNT = CALLS_MAX + 20;
const NAMES = Array.from({ length: COUNT }, (_, at) => `n${1_000 + at}`);
const FEW_NAMES = NAMES.slice(0, LARGE_CALLS_MAX + 2);
const REVOKE_ALL = 'leases revoke-all unnamed --yes';
const value = z.string();
let server: RunningServer;
let client: Client;

beforeEach(async () => {
  server = await startServer(
    createConfig({ 'data-dir': ':memory:', 'log-level': 'error', 'max-txn-ops': '1024', ...ANY_PORTS }),
  );
  client = await connect(server, { timeout: 60_000, logger: silentLogger });
});

afterEach(async () => {
  vi.restoreAllMocks();
  await client.close();
  await server.stop();
});

const ctl = (line: string, options: HostOptions = {}): Promise<Outcome> =>
  runCtl(line.split(' '), { environment: { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '' }, ...options });

/** Runs `before` ahead of each call of a method, with the number of the call from 1. Counts the calls in flight. */
function intercept(prototype: object, method: string, before: (call: number) => unknown) {
  const methods = prototype as Record<string, (...args: unknown[]) => Promise<unknown>>;
  const original = methods[method];
  const calls = { started: 0, inFlight: 0, peak: 0 };
  vi.spyOn(methods, method).mockImplementation(async function (this: unknown, ...args) {
    calls.started += 1;
    calls.inFlight += 1;
    calls.peak = Math.max(calls.peak, calls.inFlight);
    try {
      await before(calls.started);
      return await original?.apply(this, args);
    } finally {
      calls.inFlight -= 1;
    }
  });
  return calls;
}

/** Routes the command's admin reads through `send`. A read that is held in the member would be retried after 2 s. */
function adminReads(): object {
  const reads = { send: (read: () => unknown) => read() };
  const open = Cluster.open.bind(Cluster);
  vi.spyOn(Cluster, 'open').mockImplementation(async (...settings) => {
    const cluster = await open(...settings);
    const { read } = cluster.admin.rpc;
    Object.assign(cluster.admin.rpc, { read: (...args: Parameters<typeof read>) => reads.send(() => read(...args)) });
    return cluster;
  });
  return reads;
}

/** Holds the calls of a method, except the first `unheld`, until `limit` are in flight. Returns the command's stdout. */
async function pipelined(line: string, prototype: object, method: string, limit: number, unheld = 0): Promise<string> {
  const gate = Promise.withResolvers<void>();
  const calls = intercept(prototype, method, (call) => call > unheld && gate.promise);
  const outcome = ctl(line, { progressMs: 0 });
  await expect.poll(() => calls.inFlight).toBe(limit);
  gate.resolve();
  const { code, output, errors } = await outcome;
  expect([code, calls.peak]).toEqual([0, limit]);
  expect(errors).toMatch(/ so far\n$/);
  return output;
}

describe('the commands for leases', () => {
  const left = async (): Promise<number> =>
    (await client.admin.rpc.read(LeaseDefinition, 'leaseLeases', {})).response.leases.length;

  beforeEach(async () => {
    await Promise.all(NAMES.map(() => client.admin.rpc.write(LeaseDefinition, 'leaseGrant', { TTL: 3_600n })));
  });

  const prototype = (): object => Object.getPrototypeOf(client.lease);

  it('leases ls pipelines its calls in a session', async () => {
    const [{ ID } = { ID: 0n }] = (await client.admin.rpc.read(LeaseDefinition, 'leaseLeases', {})).response.leases;
    const lease = leaseId(formatId(ID));
    await client.kv.put('key', '', { lease });
    const rows = JSON.parse(await pipelined('leases ls -o json', prototype(), 'timeToLive', CALLS_MAX));
    expect(rows).toHaveLength(COUNT);
    expect(rows).toContainEqual({ lease, remainingSeconds: expect.any(Number), grantedSeconds: 3_600, keys: ['key'] });
  });

  it('leases revoke-all pipelines its calls in a session', async () => {
    const output = await pipelined(`${REVOKE_ALL} -o json`, prototype(), 'revoke', CALLS_MAX);
    expect(JSON.parse(output)).toMatchObject({ leases: COUNT, revoked: COUNT });
    expect(await left()).toBe(0);
  });

  it('leases revoke-all pipelines unary calls if the cluster refuses a session', async () => {
    vi.spyOn(Cluster.prototype, 'client').mockRejectedValue(new QuorateError('TOO_MANY_SESSIONS'));
    await pipelined(REVOKE_ALL, NodeLeaseMember.prototype, 'revoke', CALLS_MAX);
    expect(await left()).toBe(0);
  });

  it('leases revoke-all starts the lock-delays, and reports the lost locks', async () => {
    await using leaky = await connect(server, { name: 'leaky', logger: silentLogger });
    await Promise.all(NAMES.map(() => leaky.lease.grant({ ttl: 3_600_000 })));
    await leaky.mutex('stock').acquire({ lockDelay: 60_000 });
    await ctl('leases revoke-all client:leaky --yes');
    expect((await ctl('locks show stock')).output).toContain('delay ends in');
    expect((await ctl('events -o json')).output).toContain('grant-revoked');
  });

  it('leases revoke-all continues beside a slow call', async () => {
    const gate = Promise.withResolvers<void>();
    intercept(prototype(), 'revoke', (call) => call === 1 && gate.promise);
    const outcome = ctl(REVOKE_ALL);
    await expect.poll(left).toBe(1);
    gate.resolve();
    expect((await outcome).code).toBe(0);
  });

  it('leases revoke-all stops after a failure, and counts the calls that were in flight', async () => {
    intercept(prototype(), 'revoke', (call) => call === CALLS_MAX && Promise.reject(new Error('broken')));
    const { code, output, errors } = await ctl(REVOKE_ALL);
    expect([code, output, await left()]).toEqual([1, '', COUNT - CALLS_MAX + 1]);
    expect(errors).toContain(`at least ${CALLS_MAX - 1} of them were revoked`);
  });

  it('leases revoke-all stops at SIGINT, and reports its count', async () => {
    const [gate, interrupt] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const calls = intercept(prototype(), 'revoke', (call) => call > 5 && gate.promise);
    const outcome = ctl(REVOKE_ALL, { interrupt: interrupt.promise });
    await expect.poll(() => calls.started).toBe(CALLS_MAX + 5);
    interrupt.resolve();
    gate.resolve();
    expect(await outcome).toMatchObject({ code: 130, errors: expect.stringContaining('at least 5 of them') });
    expect(await left()).toBe(COUNT - 5);
  });
});

describe('the commands for dead letters', () => {
  const queue = () => client.queue('mail', { value });
  const prototype = (): object => Object.getPrototypeOf(queue());

  beforeEach(async () => {
    await Promise.all(NAMES.map((id) => queue().add(id, { id })));
    const stop = new AbortController();
    const options = { attempts: 1, concurrency: 32, signal: stop.signal };
    const processed = queue().process(() => Promise.reject(new Error('broken')), options);
    await expect.poll(() => queue().stats()).toMatchObject({ dead: COUNT });
    stop.abort();
    await processed;
  });

  it('queues retry --all pipelines its calls, and keeps the order of the IDs', async () => {
    expect(await pipelined('queues retry mail --all -o raw', prototype(), 'retryDeadLetter', CALLS_MAX)).toBe(
      `${COUNT}\n`,
    );
    const ids: string[] = [];
    void queue().process(({ id }) => void ids.push(id));
    await expect.poll(() => ids).toEqual(NAMES);
  });

  it('queues discard --all reports its count after a failure', async () => {
    intercept(prototype(), 'deleteDeadLetter', (call) => {
      if (call > 5) throw new Error('broken');
    });
    const { code, errors } = await ctl('queues discard mail --all');
    expect([code, (await queue().stats()).dead]).toEqual([1, COUNT - 5]);
    expect(errors).toContain('discarded at least 5 jobs');
  });

  it('queues discard --all stops at SIGINT, and reports its count', async () => {
    const interrupt = Promise.withResolvers<void>();
    intercept(prototype(), 'deleteDeadLetter', () => interrupt.resolve());
    const { code, errors } = await ctl('queues discard mail --all', { interrupt: interrupt.promise });
    const { dead } = await queue().stats();
    expect([code, dead > 0]).toEqual([130, true]);
    expect(errors).toContain(`discarded at least ${COUNT - dead} job`);
  });
});

describe('the lists', () => {
  async function inNamespaces(create: (scoped: Client) => Promise<unknown>): Promise<void> {
    for (const name of FEW_NAMES) {
      const scoped = await connect(server, { namespace: `${name}/`, timeout: 60_000 });
      await create(scoped);
      await scoped.close();
    }
  }
  const lines = (suffix: string): string => FEW_NAMES.map((name) => `${name}${suffix}\n`).join('');
  const listQueues = (): Promise<string> =>
    pipelined('queues ls -o raw', Object.getPrototypeOf(client.queue('q', { value })), 'stats', LARGE_CALLS_MAX);

  it('queues ls pipelines the names of a namespace, and keeps their order', async () => {
    for (const name of FEW_NAMES) await client.queue(name, { value }).add('job');
    expect(await listQueues()).toBe(lines(''));
  });

  it('queues ls pipelines the namespaces, and keeps their order', async () => {
    await inNamespaces((scoped) => scoped.queue('mail', { value }).add('job'));
    expect(await listQueues()).toBe(lines('/queue/mail'));
  });

  it('cron ls pipelines the namespaces, and keeps their order', async () => {
    await inNamespaces(async (scoped) => {
      await scoped.cron('report', { rule: '0 3 1 1 *', timezone: 'UTC' }, () => undefined);
      await expect.poll(() => scoped.schedules.list()).toHaveLength(1);
    });
    const output = await pipelined('cron ls -o raw', Object.getPrototypeOf(client.schedules), 'list', LARGE_CALLS_MAX);
    expect(output).toBe(lines('/cron/report'));
  });

  it('tree --depth pipelines the listings of large directories', async () => {
    for (const name of FEW_NAMES) {
      const puts = Array.from({ length: 1_001 }, (_, at) => put(`${name}/in-${name}/${at}`, ''));
      await client
        .txn()
        .then(...puts)
        .commit();
    }
    const output = await pipelined('tree --depth 2', adminReads(), 'send', LARGE_CALLS_MAX, 1);
    expect(output.match(/n\d+/g)).toEqual(FEW_NAMES.flatMap((name) => [name, name]));
  });
});

it('Output.progress prints nothing in the first interval, and then one line per interval', async () => {
  const lines: string[] = [];
  const host = { progressMs: 1_000, printError: (text: string) => void lines.push(text) } as Host;
  const output = new Output(host, 'json', false);
  const now = vi.spyOn(performance, 'now');
  for (const ms of [5_000, 5_999, 6_000, 6_999, 7_000, 20_000]) {
    // `--watch` starts the command again.
    if (ms === 20_000) await output.clear();
    now.mockReturnValue(ms);
    output.progress(`at ${ms}`);
  }
  expect(lines).toEqual(['at 6000 so far\n', 'at 7000 so far\n']);
});
