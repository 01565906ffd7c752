/**
 * The engine's record of the cluster that its state belongs to. It reveals a state from another directory, and makes
 * `--force-new-cluster` atomic without a second copy of the state, for which a survivor's disk may have no room: one batch
 * changes the state and this record, and the log follows. If a crash comes between, the next start updates the log.
 */
import { decodeRecord } from './codec/codec.ts';
import { frameRecord } from './codec/record.ts';
import type { Engine, EngineOp } from './engine/engine.ts';
import { atLevel } from './formats.ts';
import type { LogMetadata } from './log/log-record.ts';
import type { LogContent } from './log/read-log.ts';
import type { AppliedPoint } from './member-store.ts';
import { refuse } from './storage-errors.ts';

const CLUSTER_KEY = Buffer.from('cluster');

export interface StateCluster {
  readonly clusterId: bigint;
  /** The cluster that `--force-new-cluster` has replaced, or `clusterId`. */
  readonly forcedFrom: bigint;
}

export function clusterOp(clusterId: bigint, forcedFrom = clusterId): EngineOp {
  const payload = Buffer.allocUnsafe(16);
  payload.writeBigUInt64BE(clusterId, 0);
  payload.writeBigUInt64BE(forcedFrom, 8);
  return { type: 'put', key: CLUSTER_KEY, value: frameRecord(CLUSTER_KEY, payload) };
}

export async function readStateCluster(engine: Pick<Engine, 'get'>): Promise<StateCluster> {
  const what = "the record of the state's cluster";
  const decode = (payload: Buffer): StateCluster => ({
    clusterId: payload.readBigUInt64BE(0),
    forcedFrom: payload.readBigUInt64BE(8),
  });
  return decodeRecord(decode, CLUSTER_KEY, (await engine.get(CLUSTER_KEY)) ?? refuse(`${what} is missing`), what);
}

/** Returns the log of a forced cluster, whose only member has elected itself and applied all entries. */
export function forcedLog(before: LogMetadata, clusterId: bigint, applied: AppliedPoint): LogContent {
  const { index, term, conf, level } = applied;
  return {
    metadata: { ...atLevel(before, level), clusterId, logStart: { index, term, conf } },
    hardState: { term, vote: before.memberId, commit: index },
    entries: [],
  };
}
