/** The ways in which one member fails. Each fault lasts until the cluster ends. */
import { type ClusterMember, until } from '../../../harness/cluster.ts';
import { dropPackets } from './network.ts';
import { addressOf, type Testbed } from './testbed.ts';

export const FAULT_NAMES = [
  'killed',
  'frozen',
  'vanished',
  'cut',
  'cut-inbound',
  'cut-outbound',
  'slow-disk',
  'hung-disk',
  'vanished-tls',
] as const;
export type Fault = (typeof FAULT_NAMES)[number];

export async function inject(fault: Fault, victim: ClusterMember, testbed: Testbed): Promise<void> {
  const own = [addressOf(victim)];
  const peers = testbed.addresses.filter((address) => !own.includes(address));
  const all = ['0.0.0.0/0'];
  switch (fault) {
    case 'killed':
      return void victim.kill();
    case 'frozen':
      return victim.pause();
    case 'vanished':
    case 'vanished-tls':
      return dropPackets([own, all], [all, own]);
    case 'cut':
      return dropPackets([own, peers], [peers, own]);
    case 'cut-inbound':
      return dropPackets([peers, own]);
    case 'cut-outbound':
      return dropPackets([own, peers]);
    case 'slow-disk':
      return delaySyncs(victim, testbed, '500ms');
    case 'hung-disk':
      return delaySyncs(victim, testbed, '3600s');
  }
}

/** Uses strace, because a preloaded library would miss the system calls of etcd. */
async function delaySyncs(victim: ClusterMember, testbed: Testbed, duration: string): Promise<void> {
  const calls = 'fsync,fdatasync';
  const flags = [
    '--follow-forks',
    '--output=/dev/null',
    `--trace=${calls}`,
    `--inject=${calls}:delay_enter=${duration}`,
  ];
  const tracer = await testbed.spawn('strace', ...flags, `--attach=${victim.process.pid}`);
  await until('strace to attach', 5_000, async () => (tracer.logTail().includes('attached') ? true : undefined));
}
