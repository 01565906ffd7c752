/** The ways in which one member fails. Each fault lasts until the cluster ends. */
import { existsSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { LOG_FOLDER } from '../../../../server/storage/data-dir/store-folders.ts';
import { segmentName } from '../../../../server/storage/log/segment-format.ts';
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

/** More segments than a member fills in one run. */
const SEGMENTS_MAX = 500;

/** Uses strace, because a preloaded library would miss the system calls of etcd. */
async function delaySyncs(victim: ClusterMember, testbed: Testbed, duration: string): Promise<void> {
  // Quorate syncs its log by writing to a file with O_DSYNC. Its other writes do not wait for the disk.
  const log = join(await realpath(victim.spec.dataDir), LOG_FOLDER);
  const hasSegments = existsSync(log);
  const calls = hasSegments ? 'pwrite64' : 'fsync,fdatasync';
  const segments = Array.from({ length: hasSegments ? SEGMENTS_MAX : 0 }, (_, at) => join(log, segmentName(at + 1)));
  const flags = [
    '--follow-forks',
    '--output=/dev/null',
    `--trace=${calls}`,
    `--inject=${calls}:delay_enter=${duration}`,
    ...segments.map((path) => `--trace-path=${path}`),
  ];
  const tracer = await testbed.spawn('strace', ...flags, `--attach=${victim.process.pid}`);
  await until('strace to attach', 5_000, async () => (tracer.logTail().includes('attached') ? true : undefined));
}
