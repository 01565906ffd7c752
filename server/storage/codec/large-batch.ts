/** Encodes a large batch of log entries and state writes in slices, so that it does not block the event loop. */
import type { Entry } from '../../raft/types.ts';
import type { StateWrite } from '../../state/model/result.ts';
import type { EngineOp, Pause } from '../engine/engine.ts';
import { inSlices, isOneSlice } from '../engine/slices.ts';
import { entryOp } from './record-ops.ts';
import { StateOps } from './state-ops.ts';

export interface BatchContent {
  readonly entries: readonly Entry[];
  readonly writes: readonly StateWrite[];
}

export interface EncodedBatch {
  /** One engine operation per log entry. */
  readonly entries: readonly EngineOp[];
  readonly state: StateOps;
}

export function isLarge({ entries, writes }: BatchContent): boolean {
  return !isOneSlice(entries, bytesOfEntry) || !isOneSlice(writes, bytesOfWrite);
}

export async function encodeInSlices(
  generation: number,
  { entries, writes }: BatchContent,
  pause: Pause = () => Promise.resolve(),
): Promise<EncodedBatch> {
  const ops: EngineOp[] = [];
  const state = new StateOps(generation);
  await inSlices(entries, bytesOfEntry, (slice) => slice.forEach((one) => ops.push(entryOp(generation, one))), pause);
  await inSlices(writes, bytesOfWrite, (slice) => state.add(slice), pause);
  state.end();
  return { entries: ops, state };
}

function bytesOfEntry({ data }: Entry): number {
  return data.length;
}

function bytesOfWrite(write: StateWrite): number {
  return write.kind === 'putRevision' ? write.kv.value.length : 0;
}
