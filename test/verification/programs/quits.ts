/** The ways in which a callback sees its stop without throwing. */
import { APPROVAL_KEY } from './inputs.ts';
import type { Behavior } from './plan.ts';
import { type Call, isAborted } from './world.ts';

/** Reads `stopSignal.aborted` as the callback's own code. */
export function seesStop(call: Call): boolean {
  const isStopped = call.signals.stopSignal?.aborted === true;
  call.hasUsedStop = true;
  call.hasSeenStop ||= isStopped;
  return isStopped;
}

/** Returns whether the client must assume that a stop has ended the callback early. The batches of a feed share their signal. */
export function mayHaveQuit({ service, signals, lost, hasSeenStop, hasBegunStop }: Call): boolean {
  if (hasSeenStop === true) return true;
  if (hasBegunStop === true || lost.aborted || !isAborted(signals.stopSignal)) return false;
  return service.calls.some((call) => call.signals.stopSignal === signals.stopSignal && call.hasUsedStop === true);
}

/** Returns whether the work has seen its stop in this step, and returns unfinished. */
export async function quitsNow(call: Call, quits: NonNullable<Behavior['quits']>): Promise<boolean> {
  if (quits === 'poll') return seesStop(call);
  const { stopSignal: signal } = call.signals;
  if (signal === undefined) return false;
  call.hasUsedStop = true;
  const hasEnded = await endsBySignal(call, quits, signal).catch((error: unknown) => {
    if (isAborted(signal) && [error, Object(error).cause].includes(signal.reason)) return true;
    throw error;
  });
  call.hasSeenStop ||= hasEnded;
  return hasEnded;
}

/** Makes a short call with `signal`. Only a watch ends without an error when its signal aborts. */
async function endsBySignal(call: Call, kind: 'watch' | 'lock' | 'get', signal: AbortSignal): Promise<boolean> {
  const { app, service } = call;
  switch (kind) {
    case 'watch':
      for await (const _ of app.client.watch(APPROVAL_KEY, { initial: true, signal })) return false;
      return isAborted(signal);
    case 'lock':
      return app.client.mutex(`${service.name}-step-${service.calls.indexOf(call)}`).run(() => false, { signal });
    case 'get':
      await app.client.kv.get(APPROVAL_KEY, { signal });
      return false;
  }
}
