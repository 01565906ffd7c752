/** The parallel loop of a callback, which acts like a second branch of `Promise.all`: the end of the work does not end it. */
import { abortsSignals, mayNotKnow } from './ended-runs.ts';
import type { Behavior } from './plan.ts';
import { seesStop } from './quits.ts';
import { type Call, hasSuccessor, type World } from './world.ts';

const LOOP_MS = 700;

/** Runs until the loop's signal aborts, or the callback has ended in a way that aborts no signal. */
export async function runLoop(world: World, call: Call, { loop }: Behavior): Promise<void> {
  if (loop === undefined) return;
  const { app, service, signals, owner } = call;
  for (;;) {
    await app.process.sleep(LOOP_MS);
    if (call.endedAt !== undefined && !abortsSignals(call)) return;
    if (loop === 'stopSignal' && signals.stopSignal !== undefined ? seesStop(call) : signals.signal.aborted) return;
    if (hasSuccessor(call) && !mayNotKnow(world, call))
      world.report('loop-beside-successor', service, `token ${owner.token} in ${app.name}`);
  }
}
