/** The processes of a program, and their lasting callback with its failures. Each process runs all services. */
import { codeOfError } from '../../../harness/error-codes.ts';
import { isHeld, OwnError } from '../world.ts';
import { type Failure, ttlOf } from './plan.ts';
import { type Handle, recipeOf } from './recipes.ts';
import type { App, Run, ServiceRun, World } from './world.ts';

const STEP_MS = 4_000;
const CLOSE_MS = 3_000;
const FOREVER_MS = 86_400_000;
/** A test cluster has at most 1,000 client names, so a long crash loop slows down, as in Kubernetes. */
const CRASH_LOOP = { starts: 500, downMs: 30_000 } as const;

export function startApp(world: World, slot: number): void {
  const name = `p${slot}.${world.cluster.instances.size}`;
  world.slots[slot] = name;
  world.cluster.spawn(name, (client, process) => {
    const app: App = { name, slot, client, process, isOpen: true };
    world.apps.set(name, app);
    for (const service of world.services) {
      const work = (handle: Handle, item: string): Promise<void> => runCallback(world, app, service, handle, item);
      recipeOf(service)
        .serve({ world, app, service, work })
        .catch(
          (error: unknown) => app.isOpen && world.report(`rejection:${codeOfError(error)}`, service, String(error)),
        );
    }
  });
}

/** Closes the client of a process, and then ends the process. */
export function stopApp(world: World, name: string): void {
  const app = world.apps.get(name);
  if (app === undefined) return world.cluster.kill(name);
  world.cluster.note(`${name} is stopped`);
  app.isOpen = false;
  app.process
    .run(() => app.client.close({ timeout: CLOSE_MS }))
    .then(() => world.cluster.kill(name))
    .catch(() => undefined);
}

async function runCallback(world: World, app: App, service: ServiceRun, handle: Handle, item: string): Promise<void> {
  const { failing, keepsReturned = false } = recipeOf(service);
  const failure = item === failing?.item ? service.failure : undefined;
  const run: Run = { app, item, token: handle.token, startedAt: world.now };
  const end = (): void => void (run.endedAt ??= world.now);
  service.runs.push(run);
  handle.signal.addEventListener('abort', end);
  // The callbacks of a set start in one tick, which a kill or pause does not interrupt.
  if (app.failedAt === world.now) failRunsOf(world, service, app);
  if (failure?.returns === true && service.repairedAt !== undefined) {
    run.hasReturned = true;
    return keepsReturned ? undefined : end();
  }
  const step = async (ms: number): Promise<void> => {
    await app.process.sleep(ms, handle.stopSignal);
    if (service.options.writes === true)
      await app.client.txn().require(handle).then(world.product.put('output', item)).commit();
    world.product.reportProgress(handle);
  };
  try {
    if (failure !== undefined && service.repairedAt === undefined) {
      const turn = service.runs.filter((one) => one.item === item && one.failedAt !== undefined).length;
      const failsAt = Math.max(failure.at, world.now) + (failure.afterMs[turn % failure.afterMs.length] ?? 0);
      while (world.now < failsAt - 1) await step(Math.min(STEP_MS, failsAt - world.now));
      await fail(world, service, run, handle, failure);
    }
    for (;;) await step(STEP_MS);
  } catch (error) {
    // Callbacks end in both ways when they are stopped.
    if (!handle.stopSignal.aborted || handle.token % 2 === 0) throw error;
  } finally {
    handle.signal.removeEventListener('abort', end);
    end();
  }
}

async function fail(world: World, service: ServiceRun, run: Run, handle: Handle, failure: Failure): Promise<void> {
  const { cluster, now } = world;
  const { app } = run;
  switch (failure.kind) {
    case 'throw':
      run.failedAt = now;
      throw new OwnError('the work fails');
    case 'hang':
    case 'ignore': {
      const signal = failure.kind === 'hang' ? handle.signal : undefined;
      await app.process.sleep((service.options.progressTimeout ?? FOREVER_MS) - 1, signal);
      if (isHeld({ owner: handle })) run.failedAt = world.now;
      return app.process.sleep(FOREVER_MS, signal);
    }
    case 'block':
      failRunsOf(world, service, app);
      cluster.pause(app.name);
      return world.schedule(now + ttlOf(service) + failure.downMs, () => cluster.resume(app.name));
    case 'kill': {
      const { downMs } = cluster.instances.size < CRASH_LOOP.starts ? failure : CRASH_LOOP;
      failRunsOf(world, service, app);
      cluster.kill(app.name);
      world.schedule(now + downMs, () => world.slots[app.slot] === app.name && startApp(world, app.slot));
      return app.process.sleep(FOREVER_MS);
    }
  }
}

function failRunsOf({ now }: World, { runs }: ServiceRun, app: App): void {
  app.failedAt = now;
  for (const run of runs)
    if (run.app === app && run.endedAt === undefined) Object.assign(run, { failedAt: now, endedAt: now });
}
