/** Decides which members send heartbeats on the streams of SDK clients. The others ignore the header, as etcd does. */
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { isDrillSeed } from './draw-failover.ts';

export function sendsHeartbeats(seed: number, id: bigint): boolean {
  return isDrillSeed(seed) || streamOf(seed, `heartbeats ${id}`).below(4) > 0;
}
