/**
 * How many connections a door takes on each address. Each needs a descriptor, and an engine that gets none for its next file ends the member. So a part of
 * those that the system allows stays free.
 */
import { readFileSync } from 'node:fs';

const MOST = 16_384;
/** For the files of the engine, the links to other members, and probes. */
const KEPT = 1_024;
/** Of these, for members on one address. Each needs a few. */
const INNER = 256;
const INNER_SHARE = 1 / 16;

/** `limits`: as Linux tells them of this process. */
export function connectionsMaxOf(limits: string): number {
  const descriptors = descriptorsOf(limits);
  return Math.min(MOST, Math.max(descriptors - KEPT, Math.floor(descriptors / 2)));
}

/** Of a door for members: those of clients stand beside them. */
export function innerConnectionsMaxOf(limits: string): number {
  return Math.min(INNER, Math.floor(descriptorsOf(limits) * INNER_SHARE));
}

export function connectionsMax(): number {
  return connectionsMaxOf(ownLimits());
}

export function innerConnectionsMax(): number {
  return innerConnectionsMaxOf(ownLimits());
}

function descriptorsOf(limits: string): number {
  // Soft and hard: Node.js raises the one to the other when it starts.
  return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? Infinity);
}

/** Empty where the system does not tell them so. */
function ownLimits(): string {
  try {
    return readFileSync('/proc/self/limits', 'latin1');
  } catch {
    return '';
  }
}
