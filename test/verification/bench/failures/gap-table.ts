/** Formats the rows of the `failures` benchmark, and compares them with the targets. */
import { spreadOf } from '../../../integration/e2e/figures.ts';
import { verdict } from '../report.ts';
import type { Fault } from './faults.ts';
import { ACTIVITIES, type Activity, type Gap } from './observation.ts';
import type { Role, RouteName, Subject } from './selection.ts';

/** The result of one route in one round. */
export interface Sample {
  readonly cluster: Gap;
  readonly gaps: Readonly<Record<Activity, readonly Gap[]>>;
  readonly areLocksLost: readonly boolean[];
  readonly failures: readonly string[];
  /** The longest event loop delay of the benchmark's own process. */
  readonly stallMs: number;
}

export interface Row {
  readonly role: Role;
  readonly fault: Fault;
  readonly system: Subject['name'];
  readonly route: RouteName;
  readonly samples: readonly Sample[];
}

/** Fixed, because each row is printed as soon as it is measured. */
const WIDTHS = [21, 8, 11, 7, 13, 13, 13, 10, 12, 5];
const padded = (cells: readonly string[]): string =>
  cells
    .map((cell, column) => cell.padEnd(WIDTHS[column] ?? 0))
    .join('  ')
    .trimEnd();
const seconds = (ms: number): string => (ms / 1_000).toFixed(1);

export const HEADER = `Longest gap in seconds: the median of the clients that started on the failing member / the worst of all clients.
>: no recovery until the end. (): the SDK sends these calls to the leader, so they avoid a failing follower.
stall: the longest event loop delay of the clients' process. Above 0.3, measure one --route at a time.

${padded(['failure', 'system', 'route', 'cluster', ...ACTIVITIES, 'lost locks', 'failed calls', 'stall'])}`;

export function lineOf(row: Row): string {
  const { role, fault, system, route, samples } = row;
  const cells = ACTIVITIES.map((activity) => {
    const all = samples.flatMap(({ gaps }) => gaps[activity]);
    if (all.length === 0) return '-';
    const worst = `${all.some(({ isOpen }) => isOpen) ? '>' : ''}${seconds(Math.max(...all.map(({ ms }) => ms)))}`;
    const cell = `${medianOf(all.filter(({ isPinned }) => isPinned))} / ${worst}`;
    return role === 'follower' && route === 'list' && activity !== 'watches' ? `(${cell})` : cell;
  });
  const locks = samples.flatMap(({ areLocksLost }) => areLocksLost);
  return padded([
    `${role} ${fault}`,
    system,
    route,
    medianOf(samples.map(({ cluster }) => cluster)),
    ...cells,
    `${locks.filter(Boolean).length} of ${locks.length}`,
    system === 'etcd' ? '-' : String(samples.flatMap(({ failures }) => failures).length),
    seconds(Math.max(...samples.map(({ stallMs }) => stallMs))),
    system === 'quorate' && missesOf(row).length > 0 ? 'MISSED' : '',
  ]);
}

export function verdictOf(row: Row): string {
  const misses = missesOf(row);
  return verdict(misses.length === 0, `${row.role} ${row.fault}, ${row.route}: ${misses.join('; ') || 'all targets'}`);
}

function missesOf({ route, samples }: Row): readonly string[] {
  const excessMsMax = route === 'list' ? 1_000 : 2_000;
  const misses = ACTIVITIES.flatMap((activity) => {
    if (samples.some(({ gaps }) => gaps[activity].some(({ isOpen }) => isOpen))) return `${activity} did not recover`;
    const { median } = spreadOf(
      samples.flatMap(({ gaps, cluster }) =>
        gaps[activity].filter(({ isPinned }) => isPinned).map(({ ms }) => ms - cluster.ms),
      ),
    );
    return median <= excessMsMax ? [] : `${activity} ${median.toFixed(0)} ms after the cluster, at most ${excessMsMax}`;
  });
  if (samples.some(({ areLocksLost }) => areLocksLost.includes(true))) misses.push('lost locks');
  const [failure] = samples.flatMap(({ failures }) => failures);
  return failure === undefined ? misses : [...misses, `failed calls, first ${failure}`];
}

function medianOf(gaps: readonly Gap[]): string {
  const isOpen = gaps.filter((gap) => gap.isOpen).length >= gaps.length / 2;
  return `${isOpen ? '>' : ''}${seconds(spreadOf(gaps.map(({ ms }) => ms)).median)}`;
}
