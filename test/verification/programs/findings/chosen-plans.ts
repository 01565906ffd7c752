/** Plans that few seeds draw, by their subject. */
import type { Failure, Options, Plan } from './plan.ts';

function leaders(processes: number, options: Options, faults: Plan['faults'], failure?: Failure): Plan {
  const services = [{ name: 's0', recipe: 'lead', options, ...(failure && { failure }) }] as const;
  return { seed: 1, members: 1, processes, services, faults };
}

const outages = [5_000, 55_000, 105_000].map((at) => ({ kind: 'path', at, ms: 13_000 }) as const);
const kills = [0, 1, 2, 3, 4, 5].map((slot) => ({ kind: 'kill', at: 60_000 * (slot + 1), slot, gapMs: 0 }) as const);
const hang: Failure = {
  kind: 'ignore',
  at: 0,
  afterMs: [0],
  downMs: 0,
  alertMs: 0,
  returns: false,
  keepsHanging: true,
};

export const CHOSEN_PLANS: Readonly<Record<string, Plan>> = {
  'a call of the leader times out in each of three outages': leaders(1, { writes: true }, outages),
  'a deploy kills the leader once a minute': leaders(6, {}, kills),
  'three callbacks still hang beside a healthy leader': leaders(3, { progressTimeout: 60_000 }, [], hang),
};
