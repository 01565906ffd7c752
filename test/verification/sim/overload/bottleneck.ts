/** Limits the capacity of the cluster: the session requests that the members have received pass one queue at a fixed rate. */
import { ClientFrame } from '@quorate/proto/quorate/v1/session.js';
import type { World } from '../world/world.js';

export function limitCapacity(world: World, requestMs: number): void {
  const { time } = world;
  let freeAtMs = 0;
  world.onSessionFrame = (bytes, handle) => {
    const { frame } = ClientFrame.decode(bytes);
    if (frame?.$case !== 'requests') return handle();
    freeAtMs = Math.max(freeAtMs, time.nowMs) + frame.value.requests.length * requestMs;
    time.after(freeAtMs - time.nowMs, handle);
  };
}
