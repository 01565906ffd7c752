/** Limits the capacity of the cluster: the session requests that the members have received pass one queue at a fixed rate. */
import { ClientFrame } from '../../../../proto/gen/quorate/v1/session.ts';
import type { World } from '../world/world.ts';

/** Returns a function that reports the longest time for which a request has waited. */
export function limitCapacity(world: World, requestMs: number): () => number {
  const { time } = world;
  let [freeAtMs, longestMs] = [0, 0];
  world.onSessionFrame = (bytes, handle) => {
    const { frame } = ClientFrame.decode(bytes);
    if (frame?.$case !== 'requests') return handle();
    freeAtMs = Math.max(freeAtMs, time.nowMs) + frame.value.requests.length * requestMs;
    longestMs = Math.max(longestMs, freeAtMs - time.nowMs);
    time.after(freeAtMs - time.nowMs, handle);
  };
  return () => longestMs;
}
