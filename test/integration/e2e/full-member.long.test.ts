/**
 * A member with a full heap receives bursts of valid requests of every kind. It must respond to each, with a result or
 * a typed error, and never abort. Afterwards its data must survive a restart and a snapshot transfer with the same heap.
 */
import { readFile } from 'node:fs/promises';
import { MemberAddRequest } from '../../../proto/gen/etcd/cluster.ts';
import { RangeRequest, RangeResponse } from '../../../proto/gen/etcd/kv.ts';
import { expect, it } from 'vitest';
import { servedServices } from '../../../server/rpc/client-services.ts';
import { shuffled, streamOf } from '../../../testing/virtual/draws.ts';
import { ClusterMember, type ClusterOptions, until, withCluster } from '../../harness/cluster.ts';
import { planMembers } from '../../harness/etcd.ts';
import { firstSeed, runs } from '../../harness/seed.ts';
import { Data, digestOf, enableAuth, encoded, SHAPES, type Shape } from './full-member/data.ts';
import { type Generator, GRPC_REQUESTS } from './full-member/grpc-requests.ts';
import { HTTP_REQUESTS } from './full-member/http-requests.ts';
import { Draw } from './full-member/kv-requests.ts';
import { SESSION, SESSION_REQUESTS } from './full-member/session-requests.ts';
import { grpcCall, httpCall, type Verdict, Wire } from './full-member/wire.ts';

const TIMEOUT_MS = 600_000;
const SERVING_MS = 60_000;
const GENERATORS_PER_WAVE = 24;
/** A burst repeats one request, up to this many bytes. */
const BURST_BYTES_MAX = 12_000_000;
/** This many connections would take a fifth of the heap. */
const CONNECTIONS = 1_200;
const SMALL_READ = grpcCall('/etcdserverpb.KV/Range', [encoded(RangeRequest, { key: Buffer.from('k') })]);
const GENERATORS = [...GRPC_REQUESTS, ...SESSION_REQUESTS, ...HTTP_REQUESTS];
/** The requests that can delete all keys at once, and the watches that receive those deletions. */
const DELETING = GENERATORS.filter(([name]) => /deleterange|revoke(?!role|perm)|txn|compact|watch/i.test(name));
/** The requests that a member mostly refuses during a wave, so they are also sent alone. */
const CROWDED_OUT = GENERATORS.filter(([name]) => /action|WebSocket/.test(name));

const OPTIONS: ClusterOptions = {
  program: 'quorate',
  size: 1,
  nodeArgs: ['--max-old-space-size=96'],
  // The member trims its log early, so a new member needs a snapshot.
  extraArgs: ['--snapshot-count', '50', '--snapshot-catchup-entries', '50', '--auth-token-ttl', '3600'],
};

const seeds = Array.from({ length: runs({ always: 1, nightly: SHAPES.length }) }, (_, run) => firstSeed() + run);

it('the memory exhaustion test has a request generator for every RPC', () => {
  const paths = servedServices.flatMap(({ fullName, methods }) =>
    Object.values<{ name: string }>(methods).map(({ name }) => `/${fullName}/${name}`),
  );
  expect(new Set([...GRPC_REQUESTS.map(([path]) => path), SESSION])).toEqual(new Set(paths));
});

it.each(seeds.map((seed) => ({ shape: SHAPES[seed % SHAPES.length] as Shape, seed })))(
  'a member filled to its memory limit with $shape.name survives all RPCs, a restart and a snapshot (seed $seed)',
  ({ shape, seed }) =>
    withCluster(OPTIONS, async ({ members }) => {
      const member = members[0] as ClusterMember;
      const draw = new Draw(streamOf(seed, 'full member'), new Data(shape));
      const wire = new Wire(member.spec.endpoint);
      try {
        expect(await enableAuth(wire)).toBe('OK');
        await draw.data.prepare(wire);
        await fill(member, wire, draw);
        await openConnections(member, wire);
        for (const generator of CROWDED_OUT) await sendWave(member, wire, draw, [generator], [3]);
        const generators = shuffled(draw.random, GENERATORS);
        while (generators.length > 0) await sendWave(member, wire, draw, generators.splice(0, GENERATORS_PER_WAVE));
        await fill(member, wire, draw);
        draw.isDestructive = true;
        await sendWave(member, wire, draw, shuffled(draw.random, DELETING));
        await fill(member, wire, draw);
        const digest = await until('a digest of the data', SERVING_MS, () => digestOf(wire));
        await restart(member, draw);
        expect(await digestOn(member, wire)).toBe(digest);
        await expectSnapshotTransfer(member, wire, digest);
      } finally {
        wire.close();
      }
    }),
  TIMEOUT_MS,
);

async function fill(member: ClusterMember, wire: Wire, draw: Draw): Promise<void> {
  const verdicts = await draw.data.fill(wire);
  expect([member.process.exit(), ...verdicts]).toEqual([undefined, 'NO_SPACE']);
}

/** Opens more connections than the heap holds. The newest one, and those from before, must still be served. */
async function openConnections(member: ClusterMember, wire: Wire): Promise<void> {
  const create = (): Wire => new Wire(member.spec.endpoint, wire.credentials);
  const [operator, clients] = [create(), Array.from({ length: CONNECTIONS }, create)];
  try {
    for (let at = 0; at < CONNECTIONS; at += 50)
      await Promise.all(clients.slice(at, at + 50).map((client) => client.call(httpCall('GET', '/version'))));
    const calls = [operator.call(httpCall('GET', '/livez')), operator.call(SMALL_READ), wire.call(SMALL_READ)];
    expect(await Promise.all(calls)).toEqual(['OK', 'OK', 'OK']);
  } finally {
    for (const client of [operator, ...clients]) client.close();
  }
}

/** Sends one burst from each generator, all at once, and waits for every response. */
async function sendWave(
  member: ClusterMember,
  wire: Wire,
  draw: Draw,
  wave: readonly Generator[],
  sizes = [1, 10, 100],
): Promise<void> {
  const onMessage = (message: Buffer): void =>
    void (draw.revision = Number(RangeResponse.decode(message).header?.revision));
  await wire.call({ ...SMALL_READ, onMessage });
  const bursts = wave.map(async ([name, make]) => {
    const call = { ...make(draw), stallMs: draw.pick(0, 0, 300) };
    const copies = Math.min(draw.pick(...sizes), Math.ceil(BURST_BYTES_MAX / call.body.length));
    const verdicts: Verdict[] = await Promise.all(Array.from({ length: copies }, () => wire.call(call)));
    return `${copies} × ${name}: ${[...new Set(verdicts)].join(', ')}`;
  });
  const report = (await Promise.all(bursts)).join('\n');
  expect(report).not.toContain('untyped');
  expect(member.process.exit(), report).toBeUndefined();
}

async function restart(member: ClusterMember, draw: Draw): Promise<void> {
  if (draw.flag()) {
    member.kill();
    expect(await member.exited()).toMatchObject({ signal: 'SIGKILL' });
  } else expect(await member.stop()).toMatchObject({ signal: null });
  await member.start();
}

async function digestOn(member: ClusterMember, { credentials }: Wire): Promise<string> {
  const wire = new Wire(member.spec.endpoint, credentials);
  try {
    return await until(`${member.name} to serve its data`, SERVING_MS, () => {
      expect(member.process.exit(), member.logTail(30)).toBeUndefined();
      return digestOf(wire);
    });
  } finally {
    wire.close();
  }
}

async function expectSnapshotTransfer(leader: ClusterMember, wire: Wire, digest: string): Promise<void> {
  const { dataDir, initialCluster } = leader.spec;
  const [, planned = leader.spec] = await planMembers(2, `${dataDir}/..`);
  const spec = { ...planned, initialCluster: `${initialCluster},${planned.name}=${planned.peerUrl}` };
  const joiner = new ClusterMember(spec, { ...OPTIONS, argsOf: () => ['--initial-cluster-state', 'existing'] });
  try {
    const add = encoded(MemberAddRequest, { peerURLs: [spec.peerUrl] });
    expect(await wire.call(grpcCall('/etcdserverpb.Cluster/MemberAdd', [add]))).toBe('OK');
    await joiner.start();
    expect(await digestOn(joiner, wire)).toBe(digest);
    expect(await readFile(spec.logFile, 'utf8')).toContain('snapshot installed');
    expect(leader.process.exit()).toBeUndefined();
  } finally {
    await joiner.destroy();
  }
}
