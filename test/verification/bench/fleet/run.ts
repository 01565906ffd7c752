/** The `fleet` benchmark: the CPU time for many TLS clients, and their recovery when they reconnect together. */
import { getPriority, setPriority } from 'node:os';
import type { Subject } from '../failures/selection.ts';
import { measureIdle, measureStart, usageOf } from './cost.ts';
import { type Fault, FAULTS } from './faults.ts';
import { Fleet, type FleetSettings } from './fleet.ts';
import { measureRecovery } from './recovery.ts';
import { costText, recoveryText, type Results, verdictsOf } from './report.ts';

type Part = keyof Results;

export const FLEET_PARTS: readonly Part[] = ['start', 'idle', ...(Object.keys(FAULTS) as Fault[])];

export interface FleetOptions extends Omit<FleetSettings, 'subject'> {
  readonly parts: readonly Part[];
  readonly idleSeconds: number;
}

export async function runFleet(subjects: readonly Subject[], options: FleetOptions): Promise<void> {
  const { clients, hasLogin, hasProxy, usesHaproxy, outageGraceMs } = options;
  const route = usesHaproxy ? ', HAProxy' : ', one address';
  // At a nice value of 0, Quorate's members would raise their priority above that of the clients, and etcd's would not.
  setPriority(Math.max(1, getPriority()));
  const grace = outageGraceMs === undefined ? '' : `, outageGrace ${outageGraceMs} ms`;
  const title = `${clients} clients, ${hasLogin ? 'login' : 'no login'}${hasProxy ? route : ''}${options.hasTls ? '' : ', no TLS'}${grace}`;
  console.log(`\n${title}`);
  const results: Partial<Record<Subject['name'], Results>> = {};
  for (const subject of subjects) results[subject.name] = await measure(subject, options);
  for (const line of verdictsOf(title, results.quorate ?? {}, results.etcd ?? {}, outageGraceMs !== undefined))
    console.log(line);
}

/** Consecutive parts share a fleet while it has all its locks and watches, because a start takes long. */
async function measure(subject: Subject, options: FleetOptions): Promise<Results> {
  const results: Results = {};
  const next = (): Part | undefined => FLEET_PARTS.find((part) => options.parts.includes(part) && !(part in results));
  const needsProxy = (): boolean => options.hasProxy || next() === 'proxy';
  const outageGraceMs = subject.name === 'quorate' ? options.outageGraceMs : undefined;
  while (next() !== undefined) {
    await Fleet.run({ ...options, subject, outageGraceMs, hasProxy: needsProxy() }, async (fleet) => {
      const empty = await usageOf(fleet);
      const start = await measureStart(fleet, empty);
      for (let part = next(); part !== undefined && needsProxy() === fleet.settings.hasProxy; part = next()) {
        const label = `${subject.name.padEnd(8)} ${part.padEnd(7)}`;
        if (part === 'start' || part === 'idle') {
          const cost = part === 'start' ? start : await measureIdle(fleet, empty, options.idleSeconds);
          results[part] = cost;
          console.log(label, costText(cost, part === 'start' ? 'ms' : 'ms/s'));
          if (cost.lost > 0) return;
        } else {
          if (start.lost > 0) console.log(label, `includes ${start.lost} locks that were lost during the start`);
          const recovery = await measureRecovery(fleet, part);
          results[part] = recovery;
          console.log(label, recoveryText(recovery, outageGraceMs));
          if (recovery.lost + recovery.atRisk > 0 || recovery.watchesMs === Infinity || next() === undefined) return;
          await fleet.cluster.untilSettled();
        }
      }
    });
  }
  return results;
}
