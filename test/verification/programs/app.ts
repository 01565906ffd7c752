/** Starts and closes the processes of a program. Each process runs all services. */
import type { Client } from '../../../client/index.ts';
import { codeOfError } from '../../harness/error-codes.ts';
import { runCallback } from './callback.ts';
import { checkDrain, checkRejection, checkResolution, checkWait, type Invocation, TIMEOUT_SLACK_MS } from './checks.ts';
import { mayBeLate, mayStayOpenMs } from './exceptions.ts';
import { recipeOf } from './recipes.ts';
import { type App, OwnError, type ServiceRun, type World } from './world.ts';

const RETRY_MS = 2_500;
const CLOSE_TIMEOUT_MS = 5_000;
/** A closed client has no timer once its callbacks have been over for this long. */
const IDLE_MS = 1_000;

/** Starts the next process of a slot. It appears in `world.apps` when it has connected. */
export function startApp(world: World, slot: number): void {
  const name = `p${slot}.${world.apps.filter((app) => app.slot === slot).length}`;
  world.cluster.spawn(name, (client, process) => {
    const timers = trackTimers(client);
    const app: App = {
      name,
      slot,
      client,
      process,
      state: 'open',
      connectedAt: world.now,
      stop: new AbortController(),
      pending: new Set(),
      close: (timeout, isAwaitedByCallback = false) => close(world, app, timeout, isAwaitedByCallback, timers),
    };
    world.apps.push(app);
    return Promise.all(world.services.map((service) => serve(world, app, service)));
  });
}

/** Marks a process as stopped, and starts its successor unless the run is ending. */
export function retire(world: World, app: App): void {
  if (app.stoppedAt !== undefined) return;
  app.stoppedAt = world.now;
  if (!world.isCalm) world.outside.runInAsyncScope(() => startApp(world, app.slot));
}

async function serve(world: World, app: App, service: ServiceRun): Promise<void> {
  const invoke = recipeOf(world, app, service);
  while (app.stoppedAt === undefined) {
    const invocation: Invocation = { app, service, calledAt: world.now, calls: [] };
    app.pending.add(service);
    try {
      await invoke((work) => runCallback(world, invocation, work));
      checkResolution(world, invocation);
    } catch (error) {
      world.cluster.note(`${app.name}: ${service.name} rejects with ${String(error)}`);
      const isOwnFailure = error instanceof OwnError || invocation.calls.at(-1)?.isSuperseded;
      if (app.stoppedAt === undefined && !isOwnFailure) service.rejections.add(codeOfError(error));
      checkRejection(world, invocation, error);
    }
    app.pending.delete(service);
    checkWait(world, invocation);
    await app.process.sleep(world.isCalm ? 3 * RETRY_MS : RETRY_MS);
  }
}

async function close(
  world: World,
  app: App,
  given: number | undefined,
  isAwaitedByCallback: boolean,
  timers: ReadonlySet<{ readonly ms: number }>,
): Promise<void> {
  const timeout = given ?? Math.max(CLOSE_TIMEOUT_MS, ...world.services.map(({ options }) => options.stopTimeout ?? 0));
  const deadline = world.now + timeout + TIMEOUT_SLACK_MS;
  world.cluster.note(
    `${app.name} closes ${given === undefined ? 'without a timeout' : `with a timeout of ${given} ms`}`,
  );
  app.state = 'closing';
  retire(world, app);
  await app.client.close(given === undefined ? {} : { timeout: given });
  app.state = 'closed';
  world.cluster.note(`${app.name}: close resolves`);
  if (world.now > deadline && !mayBeLate(app)) world.report('close-overruns', undefined, app.name);
  if (given === undefined) checkDrain(world, app);
  app.process.clock.setTimer(
    () => {
      const calls = world.services.flatMap((service) => service.calls).filter((call) => call.app === app);
      const isIdle = calls.every(({ endedAt = Infinity }) => endedAt < world.now - IDLE_MS);
      if (isIdle && !mayBeLate(app))
        for (const { ms } of timers) world.report('timer-after-close', undefined, `${ms} ms in ${app.name}`);
    },
    Math.max(mayStayOpenMs(isAwaitedByCallback, timeout), 1.5 * IDLE_MS),
  );
}

/** Returns the live set of the client's timers that would keep a real process alive. */
function trackTimers({ clock }: Client): ReadonlySet<{ readonly ms: number }> {
  const timers = new Set<{ readonly ms: number }>();
  const setTimer = clock.setTimer.bind(clock);
  clock.setTimer = (callback, ms, options) => {
    if (options?.unref || ms === Infinity) return setTimer(callback, ms, options);
    const entry = { ms };
    timers.add(entry);
    const untracking = (action: () => void) => (): void => {
      timers.delete(entry);
      action();
    };
    const timer = setTimer(untracking(callback), ms, options);
    return { cancel: untracking(() => timer.cancel()) };
  };
  return timers;
}
