/** Judges a soak test: whether anything failed, and whether its resource use has leveled off. */
import type { Usage } from './processes.ts';
import type { Sample, SoakResult } from './soak.ts';

const WORK = [
  'orders',
  'jobs',
  'messages',
  'visits',
  'registrations',
  'cron runs',
  'partition writes',
  'leader writes',
];
const MB = 1e6;

export interface Figure {
  readonly name: string;
  /** The figure in each third of the run. */
  readonly thirds: readonly number[];
}

/** Returns the errors of the application, the alarms, and the kinds of work that stood still in the second half. */
export function failuresOf({ samples, alarms }: SoakResult): readonly string[] {
  const [half, last] = [samples.findLast(({ progress }) => progress < 0.5), samples.at(-1)];
  const stalled = WORK.filter((name) => (last?.counts[name] ?? 0) <= (half?.counts[name] ?? 0));
  return [
    ...Object.entries(last?.failures ?? {}).map(([kind, count]) => `${count} times ${kind}`),
    ...alarms,
    ...stalled.map((name) => `no ${name} in the second half`),
  ];
}

export function figuresOf({ samples, restarts }: SoakResult): readonly Figure[] {
  const figure = (name: string, of: (third: readonly Sample[]) => number): Figure => ({
    name,
    thirds: thirdsOf(samples).map(of),
  });
  const usage = (who: string, of: (sample: Sample) => readonly Usage[]) => [
    figure(`${who}: heap, MB`, (third) => mean(third.flatMap(of).map(({ heapBytes }) => heapBytes / MB))),
    figure(`${who}: RSS, MB`, (third) => mean(third.flatMap(of).map(({ rssBytes }) => rssBytes / MB))),
    figure(`${who}: CPU time per order, ms`, (third) => {
      const cpuMs = (sample: Sample): number => mean(of(sample).map(({ cpuSeconds }) => 1_000 * cpuSeconds));
      const orders = growth(third.map(({ counts }) => counts['orders'] ?? 0));
      return growth(third.map(cpuMs)) / orders / slownessOf(third, samples);
    }),
  ];
  return [
    ...usage('lasting member', ({ members }) => members.slice(0, 1)),
    ...usage('restarted members', ({ members }) => members.slice(1)),
    figure('members: disk, MB', (third) => mean(third.flatMap(({ members }) => members.map((m) => m.diskBytes / MB)))),
    { name: 'members: restart, ms', thirds: thirdsOf(restarts).map((third) => mean(third.map(({ ms }) => ms))) },
    ...usage('lasting worker', ({ workers }) => workers.slice(0, 1)),
    ...usage('restarted worker', ({ workers }) => workers.slice(1)),
  ];
}

/** Returns the factors by which the CPU times of each third are divided, because a shared machine changes its speed. */
export function slownessByThird({ samples }: SoakResult): readonly number[] {
  return thirdsOf(samples).map((third) => slownessOf(third, samples));
}

function slownessOf(part: readonly Sample[], all: readonly Sample[]): number {
  return mean(part.map(({ referenceMs }) => referenceMs)) / mean(all.map(({ referenceMs }) => referenceMs));
}

function thirdsOf<T extends { readonly progress: number }>(all: readonly T[]): readonly (readonly T[])[] {
  return [0, 1, 2].map((third) => all.filter(({ progress }) => Math.min(2, Math.floor(3 * progress)) === third));
}

function mean(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0) / numbers.length;
}

function growth(numbers: readonly number[]): number {
  return (numbers.at(-1) ?? NaN) - (numbers[0] ?? NaN);
}
