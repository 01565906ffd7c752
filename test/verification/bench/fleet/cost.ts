/** Measures the CPU time and the memory that new and idle clients cost. */
import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicrosOf } from '../lineup.ts';
import { memoryOf } from '../memory.ts';
import type { ClientCounts } from './client-process.ts';
import type { Fleet } from './fleet.ts';

/** A start includes the connections that a client opens in the background, up to its first keepalive. */
const AFTER_START_MS = 4_000;

export interface Usage {
  readonly clients: ClientCounts;
  readonly members: Pick<ClientCounts, 'cpuMs' | 'bytes'>;
}

/** All figures except `lost` are per client. The CPU time of idle clients is also per second. */
export interface Cost {
  readonly memberCpuMs: number;
  readonly clientCpuMs: number;
  readonly memberBytes: number;
  readonly clientBytes: number;
  readonly connections: number;
  readonly openConnections: number;
  readonly lost: number;
}

export async function usageOf(fleet: Fleet): Promise<Usage> {
  const pids = fleet.cluster.members.map((member) => member.process.pid);
  const bytes = pids.reduce((sum, pid) => sum + memoryOf(pid).now, 0);
  return { members: { cpuMs: (await cpuMicrosOf({ pids })) / 1_000, bytes }, clients: await fleet.count() };
}

/** Starts the clients. `empty` is the usage without them. */
export async function measureStart(fleet: Fleet, empty: Usage): Promise<Cost> {
  await fleet.startClients();
  await delay(AFTER_START_MS);
  return costSince(fleet, empty, empty);
}

export async function measureIdle(fleet: Fleet, empty: Usage, seconds: number): Promise<Cost> {
  const before = await usageOf(fleet);
  await delay(seconds * 1_000);
  const cost = await costSince(fleet, before, empty);
  return { ...cost, memberCpuMs: cost.memberCpuMs / seconds, clientCpuMs: cost.clientCpuMs / seconds };
}

async function costSince(fleet: Fleet, before: Usage, empty: Usage): Promise<Cost> {
  const { members, clients } = await usageOf(fleet);
  const size = fleet.settings.clients;
  return {
    memberCpuMs: (members.cpuMs - before.members.cpuMs) / size,
    clientCpuMs: (clients.cpuMs - before.clients.cpuMs) / size,
    memberBytes: (members.bytes - empty.members.bytes) / size,
    clientBytes: (clients.bytes - empty.clients.bytes) / size,
    connections: (clients.connections - before.clients.connections) / size,
    openConnections: clients.openConnections / size,
    lost: clients.lost,
  };
}
