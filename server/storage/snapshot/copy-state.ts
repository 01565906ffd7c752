import { stateKey, stateRange, stateSubkey } from '../codec/keys.ts';
import type { Engine, EngineOp } from '../engine/engine.ts';
import { bytesOfOp } from '../engine/slices.ts';

const SLICE_RECORDS = 2_000;

/** Copies one generation of the state to another. `room` waits for disk space, as for a received snapshot. */
export async function copyState(
  engine: Engine,
  from: number,
  to: number,
  room?: (writtenBytes: number) => Promise<void>,
): Promise<void> {
  const iterator = engine.iterate(stateRange(from));
  try {
    for (let bytes = 0; ;) {
      const pairs = await iterator.next(SLICE_RECORDS);
      if (pairs.length === 0) return;
      const ops = pairs.map(([key, value]): EngineOp => ({ type: 'put', key: stateKey(to, stateSubkey(key)), value }));
      await room?.(bytes);
      await engine.write(ops);
      for (const op of ops) bytes += bytesOfOp(op);
    }
  } finally {
    await iterator.close();
  }
}
