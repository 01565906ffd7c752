/** The ways in which a callback closes its own client. */
import { AsyncResource } from 'node:async_hooks';
import type { Behavior } from './plan.ts';
import type { App, Call, World } from './world.ts';

/** Each `close` starts a successor, which would close again without this limit. */
const APPS_MAX = 5;
const TIMEOUT_MS = 5_000;
const HANDLER_DELAY_MS = 1_500;

/** Registers a timer or handler that awaits `close`, and then tears the application down. */
export function registerCloser(world: World, call: Call, { close }: Behavior): void {
  const { app, signals } = call;
  const shutDown = async (): Promise<void> => {
    if (!mayClose(world, app)) return;
    call.hasBegunStop = true;
    await app.close(TIMEOUT_MS);
    app.isTornDown = true;
  };
  const handler = (): void => void shutDown();
  if (close === 'abortHandler') signals.signal.addEventListener('abort', handler);
  if (close === 'errorHandler')
    app.process
      .sleep(HANDLER_DELAY_MS)
      .then(() => Promise.reject(new Error('a background task has failed')))
      .catch(handler);
  // Node.js runs timers and signal handlers in the async context of their registration.
  if (close === 'timer') app.process.clock.setTimer(AsyncResource.bind(handler), HANDLER_DELAY_MS);
}

export async function closeAfterWork(world: World, call: Call, { close, untraced }: Behavior): Promise<void> {
  const { app } = call;
  if (!mayClose(world, app)) return;
  call.hasBegunStop = close === 'awaited' || close === 'unawaited';
  if (close === 'awaited') await app.close(TIMEOUT_MS, !untraced);
  if (close === 'unawaited') {
    void app.close(TIMEOUT_MS);
    await app.process.sleep(500);
  }
}

function mayClose(world: World, app: App): boolean {
  return app.stoppedAt === undefined && !world.isCalm && world.apps.length < APPS_MAX;
}
