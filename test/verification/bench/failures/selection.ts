/** The dimensions of the failure benchmarks: the system, the failing member's role, and the clients' route. */
import type { Program } from '../../../harness/etcd.ts';
import { THIS_CHECKOUT } from '../lineup.ts';

export const ROUTE_NAMES = ['list', 'address', 'haproxy', 'nginx', 'haproxy-tcp'] as const;
export type RouteName = (typeof ROUTE_NAMES)[number];

export interface Route {
  endpoints(): readonly string[];
  /**
   * Sends new connections and streams to the member at `address`, or to all members again if it is undefined. Open
   * streams stay where they are. A list only puts that member first.
   */
  pin(address: string | undefined): Promise<void>;
}

export type Role = 'leader' | 'follower';

export interface Subject {
  /** Only `quorate`, which is this checkout, has targets. */
  readonly name: 'quorate' | 'baseline' | 'etcd';
  /** The built checkout that provides Quorate's server and SDK. */
  readonly checkout: string;
}

/** The rows that the command line selects. */
export interface Selection {
  readonly subjects: readonly Subject[];
  readonly roles: readonly Role[];
  readonly routes: readonly RouteName[];
}

export function subjectsOf(programs: readonly Program[], baseline: string | undefined): readonly Subject[] {
  const subjects: Subject[] = [];
  if (baseline !== undefined) subjects.push({ name: 'baseline', checkout: baseline });
  for (const name of ['quorate', 'etcd'] as const)
    if (programs.includes(name)) subjects.push({ name, checkout: THIS_CHECKOUT });
  return subjects;
}
