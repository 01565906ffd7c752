/** Access to the internals of a `testCluster`, for the few checks and faults that `quorate/testing` does not offer. */
import { AlarmRequest, AlarmRequest_AlarmAction, AlarmType } from '../../proto/gen/etcd/maintenance.ts';
import { expect } from 'vitest';
import { type Client, connect, type Logger } from '../../client/index.ts';
import type { Transport } from '../../client/transport/transport.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import type { VirtualCluster } from '../../testing/cluster.ts';
import type { TestCluster } from '../../testing/index.ts';
import type { Serving } from '../../testing/member-host.ts';
import { streamOf, withSeededIds } from '../../testing/virtual/draws.ts';
import { clockOf } from '../../testing/virtual/process.ts';

export const internalsOf = (cluster: TestCluster): VirtualCluster => cluster as VirtualCluster;

/** Returns the Raft node and the services of the leader. */
export function leaderOf(cluster: TestCluster): Serving {
  return internalsOf(cluster).leader.serving ?? expect.unreachable();
}

/** Advances time by `ms` and no further. Unlike `cluster.advance`, it leaves requests in flight for a fault to hit. */
export function advanceExactly(cluster: TestCluster, ms: number): Promise<void> {
  const elapsed = new Promise<void>((resolve) => void internalsOf(cluster).scheduler.time.after(ms, resolve));
  return cluster.advanceUntil(elapsed, { timeLimit: ms + 1 });
}

/** Creates a simulated process, and returns the settings for calling `connect` in it. Faults address it by `name`. */
export async function connectSettings(cluster: TestCluster, name: string) {
  // The cluster creates a process only together with a client.
  const placeholder = await cluster.connect(name);
  await placeholder.close();
  const { process, transport } = internalsOf(cluster).processOf(placeholder);
  const endpoints = internalsOf(cluster).members.map(({ address }) => address);
  return {
    endpoints,
    name,
    transport,
    clock: clockOf(process),
    random: withSeededIds(streamOf(cluster.seed, `client ${name}`)),
  };
}

export interface CustomClientOptions {
  readonly namespace?: string;
  readonly timeout?: number;
  readonly logger?: Logger;
  readonly wrapTransport?: (transport: Transport) => Transport;
  /** Returns how far the client's wall clock is ahead of the cluster's. */
  readonly aheadMs?: () => number;
}

/** Like `cluster.connect`, but with a wrapped transport or a skewed clock. Faults address the client by `name`. */
export async function connectCustom(cluster: TestCluster, name: string, options: CustomClientOptions): Promise<Client> {
  const { wrapTransport = (transport) => transport, aheadMs = () => 0, ...rest } = options;
  const { endpoints, clock, transport, random } = await connectSettings(cluster, name);
  const skewed = { ...clock, wallTime: () => clock.wallTime() + aheadMs() };
  const settings = { name, random, clock: skewed, transport: wrapTransport(transport), logger: silentLogger };
  return cluster.advanceUntil(connect(endpoints, { ...settings, ...rest }));
}

/** Counts the log commands that the leader applies during `work` and the next `ms`. */
export async function countCommands(cluster: TestCluster, ms: number, work?: () => unknown): Promise<number> {
  const { machine } = leaderOf(cluster).node;
  const apply = machine.apply.bind(machine);
  let commands = 0;
  machine.apply = (command, ...rest) => {
    // The leader advances the cluster time, and each client renews its session, whatever recipes they use.
    if (!['clusterTime', 'void', 'raiseLevel'].includes(command.kind)) commands += 1;
    return apply(command, ...rest);
  };
  await cluster.advanceUntil(Promise.resolve(work?.()));
  await cluster.advance(ms);
  machine.apply = apply;
  return commands;
}

/** Raises or clears an alarm of the leader through the Alarm RPC. */
export async function changeAlarm(
  cluster: TestCluster,
  action: 'ACTIVATE' | 'DEACTIVATE',
  type: 'NOSPACE' | 'CORRUPT',
): Promise<void> {
  const { node, server } = leaderOf(cluster);
  const request = { action: AlarmRequest_AlarmAction[action], memberID: node.id, alarm: AlarmType[type] };
  const status = await new Promise((done) => {
    server.unary('/etcdserverpb.Maintenance/Alarm', AlarmRequest.encode(request).finish(), { timeoutMs: 5_000 }, done);
  });
  expect(status).toMatchObject({ name: 'OK' });
}
