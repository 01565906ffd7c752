/** Formats the results of the `fleet` benchmark, and compares them with its targets. */
import { verdict } from '../report.ts';
import type { Cost } from './cost.ts';
import type { Fault } from './faults.ts';
import { type Recovery, recoveryMsMax } from './recovery.ts';

const CPU_RATIO_MAX = 1.5;
const KILL_MS_MAX = 4_000;
const TIME_RATIO_MAX = 2;
const CONNECTIONS_MAX = 4;

export type Results = Partial<Record<'start' | 'idle', Cost> & Record<Fault, Recovery>>;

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

export function recoveryText(recovery: Recovery, outageGraceMs: number | undefined): string {
  const { lost, isConfirmed, atRisk, atRiskMax, heldMs, writeMs, watches, watchesMs, connections, allConnections } =
    recovery;
  const seconds = (ms: number): string =>
    ms === Infinity ? `over ${recoveryMsMax(outageGraceMs) / 1_000} s` : `${(ms / 1_000).toFixed(1)} s`;
  const outcome = atRisk > 0 ? `${atRisk} still at risk` : `all held again${lost > 0 ? ' or lost' : ''}`;
  const risk = atRiskMax === 0 ? 'none at risk' : `up to ${atRiskMax} at risk, ${outcome} after ${seconds(heldMs)}`;
  return [
    `${lost} locks lost${isConfirmed ? '' : ' (not confirmed by a member)'}`,
    ...(outageGraceMs === undefined ? [] : [risk]),
    `first write after ${seconds(writeMs)}`,
    `${watchesMs === Infinity ? `only ${watches}` : 'all'} watches back after ${seconds(watchesMs)}`,
    `${connections.toFixed(1)} connections per client until then, ${allConnections.toFixed(1)} in all`,
  ].join('; ');
}

/** Returns a line for each target whose parts have run. */
export function verdictsOf(title: string, ours: Results, etcd: Results, hasOutageGrace: boolean): readonly string[] {
  const lines: string[] = [];
  const check = (name: string, value: number | undefined, max: number | undefined): void => {
    if (value === undefined || max === undefined) return;
    const text = `${title}, ${name}: at most ${Number(max.toFixed(2))}: ${Number(value.toFixed(2))}`;
    lines.push(verdict(value <= max && value < Infinity, text));
  };
  for (const [part, result] of Object.entries(ours)) {
    if (hasOutageGrace || (part !== 'restart' && part !== 'proxy')) check(`${part}, locks lost`, result.lost, 0);
    if (hasOutageGrace && 'atRisk' in result) check(`${part}, locks still at risk`, result.atRisk, 0);
  }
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
