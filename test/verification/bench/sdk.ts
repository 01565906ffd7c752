/** The loads of the `sdk`, `tls` and `auth` benchmarks: one client sends puts or linearizable gets to the leader. */
import { ClientLoad } from './client-load.ts';
import type { Load } from './compare.ts';

export interface KeyLoads {
  readonly operations: readonly ('put' | 'get')[];
  readonly inFlights: readonly number[];
}

const TARGETS: Readonly<Record<string, Load['targets']>> = {
  'put, 512': { 'quorate / etcd': 5 },
  'get, 512': { 'quorate / etcd': 8 },
  'put, 64': { 'quorate / etcd': 4 },
  'get, 64': { 'quorate / etcd': 4 },
  'put, 1': { 'quorate / etcd': 1.2, 'quorate / zookeeper': 0.9 },
  'get, 1': { 'quorate / etcd': 1.25 },
};

export function sdkLoads({ operations, inFlights }: KeyLoads, nodeArgs: readonly string[]): readonly Load[] {
  // The highest concurrency runs first, to warm up the servers for the other loads.
  return inFlights
    .toSorted((a, b) => b - a)
    .flatMap((callers) =>
      operations.map((operation) => ({
        name: `${operation}, ${callers}`,
        // ZooKeeper's reads are not linearizable, so they are not comparable.
        programs: operation === 'put' ? ['quorate', 'etcd', 'zookeeper'] : ['quorate', 'etcd'],
        targets: TARGETS[`${operation}, ${callers}`],
        start: ({ target }) => ClientLoad.start(target, { operation, clients: 1, callers }, nodeArgs),
      })),
    );
}
