/** Finds the limit of V8's old generation, which holds a member's data. V8 reports only its sum with the young one. */
import { totalmem } from 'node:os';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { resourceLimits } from 'node:worker_threads';
import type { Advisory } from '../lib/advisory.ts';

const MIB = 1024 * 1024;
/** The young generation takes three times the size of a semi-space. */
export const SEMI_SPACES = 3;
/** By default, a semi-space is this fraction of the machine's or container's memory, whatever the heap limit. */
const SEMI_SHARE_OF_MEMORY = 1 / 128;
const SEMI_BYTES_MIN = 2 * MIB;
const SEMI_BYTES_MAX = 32 * MIB;
/** The largest default semi-space as a fraction of both generations. It applies if `--max-heap-size` sets a small total. */
const SEMI_SHARE_OF_TOTAL_MAX = 1 / 35;
/** A member's peak RSS above its heap limit, for values of up to 10 KB. Keep the Helm chart's NOTES.txt in sync. */
export const OFF_HEAP_MIB = 250;
/** The smallest recommended memory limit of a container. */
const CONTAINER_MIB_MIN = 512;
/** The share of the container's limit from which the RSS is reported. A member full of small values takes 76 % of 512 MiB. */
const RSS_SHARE_MAX = 0.9;

export interface HeapSettings {
  /** V8's limit for both generations. */
  readonly totalBytes: number;
  /** See `nodeOptions`. */
  readonly options: string;
  /** The memory of the machine, or of the container if that is less. */
  readonly memoryBytes: number;
}

/** Returns NODE_OPTIONS, followed by the options of the `node` command. */
export const nodeOptions = (): string => [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ');

export function heapLimitBytes(): number {
  const { maxOldGenerationSizeMb: oldMib = 0, maxYoungGenerationSizeMb: youngMib = 0 } = resourceLimits;
  // Both limits are 0 in the main thread, which counts as not given.
  const workerOptions = `--max-old-space-size=${Math.floor(oldMib)} --max-semi-space-size=${youngMib / SEMI_SPACES}`;
  return heapLimitOf({
    totalBytes: getHeapStatistics().heap_size_limit,
    options: `${workerOptions} ${nodeOptions()}`,
    memoryBytes: Math.min(totalmem(), process.constrainedMemory() || Infinity),
  });
}

export function heapLimitOf({ totalBytes, options, memoryBytes }: HeapSettings): number {
  const last = (name: string): number =>
    Number([...options.replaceAll('_', '-').matchAll(new RegExp(`--${name}[= ]([\\d.]+)`, 'g'))].at(-1)?.[1] ?? 0);
  const semiBytes = roundSemiSpace(last('max-semi-space-size') * MIB);
  const givenBytes = (last('max-old-space-size-percentage') / 100) * memoryBytes || last('max-old-space-size') * MIB;
  // A program may change NODE_OPTIONS for its child processes, so an option counts only if V8's total agrees with it.
  const youngBytes = totalBytes - givenBytes;
  if (givenBytes > 0 && youngBytes > 0 && youngBytes <= 2 * SEMI_SPACES * (semiBytes || SEMI_BYTES_MAX))
    return Math.floor(givenBytes);
  const byMemory = roundSemiSpace(Math.max(memoryBytes * SEMI_SHARE_OF_MEMORY, SEMI_BYTES_MIN));
  const usualSemiBytes = Math.min(byMemory, SEMI_BYTES_MAX, totalBytes * SEMI_SHARE_OF_TOTAL_MAX);
  return Math.floor(totalBytes - SEMI_SPACES * (semiBytes || usualSemiBytes));
}

/** V8 rounds the size of a semi-space up to a power of two. */
function roundSemiSpace(bytes: number): number {
  return 2 ** Math.ceil(Math.log2(bytes));
}

/** Returns a warning if the container's memory limit cannot hold a member with a full heap. A limit of 0 means none. */
export function containerWarning(
  heapBytes: number,
  containerBytes: number,
  options = nodeOptions(),
): string | undefined {
  const [heap, container] = [Math.round(heapBytes / MIB), Math.floor(containerBytes / MIB)];
  if (container === 0 || heap + OFF_HEAP_MIB <= container) return undefined;
  const problem = `the container's memory limit of ${container} MiB cannot hold a full heap of ${heap} MiB and the ${OFF_HEAP_MIB} MiB that a member needs beside it, so the member can be OOM-killed`;
  // The image's heap grows with the container, so the plain sum could cause the same warning again.
  const remedy = `raise the limit to at least ${Math.max(heap + OFF_HEAP_MIB, CONTAINER_MIB_MIN)} MiB`;
  return `${problem}: ${remedy}${container < CONTAINER_MIB_MIN ? '' : lowerHeapAdvice(options)}`;
}

/** A percentage, which the image passes to `node`, overrides `--max-old-space-size`, so lowering that option would not help. */
function lowerHeapAdvice(options: string): string {
  return /--max.old.space.size.percentage/.test(options) ? '' : ', or lower --max-old-space-size of Node.js';
}

/** Reports an RSS near the container's memory limit. The memory budget counts only the heap, so no alarm covers it. */
export function memoryAdvisories(): readonly Advisory[] {
  const [rssBytes, limitBytes] = [residentBytes(), process.constrainedMemory() || Infinity];
  if (rssBytes < limitBytes * RSS_SHARE_MAX) return [];
  return [
    {
      code: 'memory-near-limit',
      problem: `the RSS is ${Math.round(rssBytes / MIB)} MiB, and the container's limit is ${Math.round(limitBytes / MIB)} MiB`,
      effect: 'at the limit, the member is OOM-killed',
      advice: `raise the memory limit${lowerHeapAdvice(nodeOptions())}. Restart one member at a time`,
    },
  ];
}

/** Returns 0 if the RSS cannot be read, as in a process that has no file descriptor left. */
function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return 0;
  }
}

/**
 * Keeps V8 from aborting the process when garbage collections are frequent above 80 % of the heap limit. A full member
 * runs there by design, and its memory budget keeps it below the limit.
 */
export function tolerateFullHeap(): void {
  setFlagsFromString('--no-detect-ineffective-gcs-near-heap-limit');
}
