/** Startup step 4: reports health, and shuts the member down on request, on removal or after a fatal error. */
import type { ExitReason } from '../host/exit-codes.ts';
import type { RunningServer } from '../host/running-server.ts';
import { type Clock, systemClock, waitAtMost } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import type { Fatal } from '../node/fatal.ts';
import { recordLogFault } from './log-fault.ts';
import { moveClients } from './move-clients.ts';
import type { IdentityFile } from '../storage/data-dir/identity.ts';
import { Scrubber } from '../storage/scrubber.ts';
import { exitReasonForFatal } from '../wiring/exit-mapping.ts';
import type { OpenedStore } from './open-store.ts';
import { recordRemoval, REMOVED_MESSAGE } from './removal.ts';
import type { StartContext } from './start-context.ts';
import type { Services } from './start-services.ts';

/** Time that requests in flight get to finish during a shutdown, which may take 5 s after `moveClients`. */
const CLIENT_GRACE_MS = 1_500;
/** The background tasks save only caches, so a hung write must not block the shutdown. */
const CACHE_SAVE_MS_MAX = 1_500;

export function supervise(
  { node, clients, removed, tasks, tasksEnded, scaleDown, gate, missing, guard, health, ...urls }: Services,
  { store, failure, identityFile, restartCheck }: OpenedStore,
  { certificates, probes, page, clock, logger }: StartContext,
): RunningServer {
  const scrubber = new Scrubber({ store, clock, logger });
  const done = Promise.withResolvers<ExitReason>();
  probes.serve(page.measured(health));
  if (probes.urls.length + clients.addresses.length > 0) health.start();
  let stopping: Promise<void> | undefined;
  let faultRecorded: Promise<void> | undefined;
  const stop = async (graceMs: number): Promise<void> => {
    for (const task of [guard, missing, ...tasks, scrubber, health, gate]) task?.stop();
    const saved = waitAtMost(systemClock, CACHE_SAVE_MS_MAX, Promise.all([tasksEnded(), restartCheck?.stop()]));
    // Transfer leadership while requests drain, so that the new leader already serves the next ones.
    const drained = Promise.all([bounded(clock, node.handOver(), graceMs), clients.stop(graceMs), saved]);
    await Promise.all([drained, guard.ended(), recordIfRemoved(removed, drained, identityFile, logger)]);
    try {
      await faultRecorded; // Stopping the node unlocks the data directory, and can reveal a fault itself.
      await node.stop({ isGraceful: clock === systemClock });
    } finally {
      await faultRecorded;
      certificates.close();
      page.stop();
      await probes.close();
    }
  };
  const end = async (reason: ExitReason): Promise<void> => {
    // The grace period lets the client that requested the removal receive its response.
    stopping ??= stop(reason === 'removed' ? CLIENT_GRACE_MS : 0);
    await stopping;
    if (reason === 'removed') await scaleDown.moveDataAside();
    done.resolve(reason);
  };
  const leave = async (): Promise<void> => {
    const hasLeft = (await bounded(clock, scaleDown.leave(), CLIENT_GRACE_MS)) === true;
    await stop(CLIENT_GRACE_MS);
    if (hasLeft) await scaleDown.moveDataAside();
  };
  void firstFatal([scrubber.corruption, failure], node.fatal).then((fatal) => {
    const reason = exitReasonForFatal(fatal);
    logger.error('stopping after a fatal error', { reason, error: fatal.error });
    faultRecorded = recordLogFault(identityFile, fatal, logger);
    return end(reason);
  });
  scrubber.start();
  restartCheck?.start();
  void guard.conflict.then(({ reason, message }) => {
    logger.error(message);
    return end(reason);
  });
  void removed.then(() => {
    // A removal during a shutdown is no error: the member removes itself when its StatefulSet is scaled down.
    if (stopping !== undefined) return undefined;
    logger.error(REMOVED_MESSAGE);
    return end('removed');
  });
  return {
    clientUrls: urls.clientUrls,
    peerUrls: urls.peerUrls,
    metricsUrls: probes.urls,
    sessions: clients.sessions,
    inProcess: clients.inProcess,
    done: done.promise,
    moveClients: () => moveClients({ heartbeats: clients.heartbeats, node, clock: systemClock, logger }),
    async stop() {
      stopping ??= leave();
      await stopping;
      done.resolve('stopped');
    },
  };
}

/** A test's clock may never advance, so a shutdown waits at most `ms` of real time for work on such a clock. */
function bounded(clock: Clock, work: Promise<unknown>, ms: number): Promise<unknown> {
  return clock === systemClock ? work : waitAtMost(systemClock, ms, work);
}

/** Resolves with the first fatal error only, because one corruption can fail a read and also stop the Raft node. */
function firstFatal(ofStore: readonly Promise<Fatal['error']>[], ofNode: Promise<Fatal>): Promise<Fatal> {
  return Promise.race([Promise.race(ofStore).then((error): Fatal => ({ cause: 'storage', error })), ofNode]);
}

/** Records a removal that is known already, or becomes known before `drained` settles. */
async function recordIfRemoved(
  removed: Promise<void>,
  drained: Promise<unknown>,
  file: IdentityFile,
  logger: Logger,
): Promise<void> {
  if (!(await Promise.race([removed.then(() => true), drained.then(() => false)]))) return;
  await recordRemoval(file).catch((error: unknown) =>
    logger.error('cannot record the removal in identity.json: do not start this member again', { error }),
  );
}
