/** Formats the results of the `fleet` benchmark, and compares them with its targets. */
import { verdict } from '../report.js';
import type { Cost } from './cost.js';
import type { Fault } from './faults.js';
import { type Recovery, RECOVERY_MS_MAX } from './recovery.js';

const CPU_RATIO_MAX = 1.5;
const KILL_MS_MAX = 4_000;
const TIME_RATIO_MAX = 2;
const CONNECTIONS_MAX = 4;

export type Results = Partial<Record<'start' | 'idle', Cost> & Record<Fault, Recovery>>;

const seconds = (ms: number): string =>
  ms === Infinity ? `over ${RECOVERY_MS_MAX / 1_000} s` : `${(ms / 1_000).toFixed(1)} s`;

export function costText(cost: Cost, unit: 'ms' | 'ms/s'): string {
  const side = (cpuMs: number, bytes: number): string =>
    `${cpuMs.toFixed(3)} CPU ${unit}, ${(bytes / 1_024).toFixed(0)} KiB`;
  return [
    `${cost.lost} locks lost`,
    `per client: members ${side(cost.memberCpuMs, cost.memberBytes)}`,
    `client ${side(cost.clientCpuMs, cost.clientBytes)}`,
    `${cost.connections.toFixed(1)} new connections, ${cost.openConnections.toFixed(1)} open`,
  ].join('; ');
}

export function recoveryText({ lost, writeMs, watches, watchesMs, connections, allConnections }: Recovery): string {
  return [
    `${lost} locks lost`,
    `first write after ${seconds(writeMs)}`,
    `${watchesMs === Infinity ? `only ${watches}` : 'all'} watches back after ${seconds(watchesMs)}`,
    `${connections.toFixed(1)} connections per client until then, ${allConnections.toFixed(1)} in all`,
  ].join('; ');
}

/** Returns a line for each target whose parts have run. */
export function verdictsOf(title: string, ours: Results, etcd: Results): readonly string[] {
  const lines: string[] = [];
  const check = (name: string, value: number | undefined, max: number | undefined): void => {
    if (value === undefined || max === undefined) return;
    const text = `${title}, ${name}: at most ${Number(max.toFixed(2))}: ${Number(value.toFixed(2))}`;
    lines.push(verdict(value <= max && value < Infinity, text));
  };
  for (const part of ['start', 'idle', 'kill', 'kill-follower', 'rolling', 'freeze-leader', 'freeze-follower'] as const)
    check(`${part}, locks lost`, ours[part]?.lost, 0);
  for (const part of ['start', 'idle'] as const) {
    const [cost, theirs] = [ours[part], etcd[part]];
    check(`${part}, members' CPU time / etcd`, cost && theirs && cost.memberCpuMs / theirs.memberCpuMs, CPU_RATIO_MAX);
  }
  check('kill, ms until all watches are back', ours.kill?.watchesMs, KILL_MS_MAX);
  for (const part of ['restart', 'proxy'] as const) {
    const theirs = etcd[part];
    check(`${part}, ms until all watches are back`, ours[part]?.watchesMs, theirs && TIME_RATIO_MAX * theirs.watchesMs);
    check(`${part}, connections per client`, ours[part]?.connections, CONNECTIONS_MAX);
  }
  return lines;
}
