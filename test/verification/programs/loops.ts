/** The parallel loop of a callback, which acts like a second branch of `Promise.all`: an error of the work does not end it. */
import type { Invocation } from './checks.js';
import * as allowed from './exceptions.js';
import type { Behavior } from './plan.js';
import { type Call, codeOf, hasSuccessor, type World } from './world.js';

const LOOP_MS = 700;

/** Runs until the loop's signal aborts, the callback returns, or the recipe's call settles. */
export async function runLoop(world: World, invocation: Invocation, call: Call, { loop }: Behavior): Promise<void> {
  if (loop === undefined) return;
  const signal = call.signals[loop] ?? call.signals.signal;
  for (;;) {
    await call.app.process.sleep(LOOP_MS);
    const hasReturned = call.endedAt !== undefined && call.error === undefined;
    if (signal.aborted || hasReturned || invocation.isSettled || allowed.mayKeepSignals(call)) return;
    if (!hasSuccessor(call) || mayNotKnow(world, call)) continue;
    // After an error, the recipe can still reject, which `checkLoops` accepts.
    if (call.endedAt === undefined) report(world, call);
    else call.hasLeftLoop = true;
  }
}

/** Checks the loops that have outlived their callbacks. A recipe that rejects with a callback's error leaves its loop to the caller. */
export function checkLoops(world: World, { calls }: Invocation, rejection?: unknown): void {
  for (const call of calls) {
    const hasReachedCaller = call === calls.at(-1) && codeOf(rejection) === codeOf(call.error);
    if (call.hasLeftLoop && !hasReachedCaller) report(world, call);
  }
}

/** A signal may be late, but only until the client has recovered from the faults. */
function mayNotKnow(world: World, call: Call): boolean {
  const hasRecovered = world.isCalm && call.app.client.state === 'connected' && !call.service.options.steal;
  return !hasRecovered && (allowed.mayBeEvicted(world.plan, call.service) || allowed.maySignalLate(call));
}

function report(world: World, call: Call): void {
  world.report('loop-beside-successor', call.service, `token ${call.owner.token} in ${call.app.name}`);
}
