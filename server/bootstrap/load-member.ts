/** Startup step 2: loads the log and the state, and handles a second cluster, removal, forced recovery and divergence. */
import { assert } from '../../common/assert.ts';
import type { ServerConfig } from '../config/config.ts';
import { systemClock, yieldToEventLoop } from '../lib/clock.ts';
import { FEATURE_LEVEL } from '../lib/feature-level.ts';
import type { HeapAccount } from '../lib/heap-account.ts';
import { occupiedHeapBytes } from '../metrics/gc-stats.ts';
import { rebuildState } from '../node/apply/rebuild.ts';
import { replayCommitted } from '../node/apply/replay.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { BootstrapDisks } from '../storage/data-dir/bootstrap-disks.ts';
import { forcedIdentity, readIdentity } from '../storage/data-dir/identity.ts';
import type { LoadedMember, MemberStore } from '../storage/member-store.ts';
import { forceNewCluster } from './force-new-cluster.ts';
import { findLivePeer } from './live-peers.ts';
import { checkLogFault } from './log-fault.ts';
import type { OpenedStore } from './open-store.ts';
import { resyncState } from './resync-state.ts';
import { bootstrappedId } from './rules/bootstrap-rules.ts';
import { SplitGuard } from './split-guard.ts';
import type { StartContext } from './start-context.ts';

export interface MemberState {
  readonly loaded: LoadedMember;
  readonly machine: StateMachine;
  readonly bootstrapDisks: BootstrapDisks;
  readonly guard: SplitGuard;
}

/** Loads the member's log and state. Stored member and cluster ids override those derived from the bootstrap flags. */
export async function loadMember(
  { store, identityFile }: OpenedStore,
  config: ServerConfig,
  context: StartContext,
): Promise<MemberState> {
  const { logger, signal, heap, peerPort } = context;
  const identity = await readIdentity(identityFile);
  assert(identity !== undefined, 'an open store has an identity');
  const certificates = context.certificates.peer;
  const guard = new SplitGuard({ config, identityFile, identity, certificates, logger });
  // A service manager restarts a stopped member again and again, which should not load the state each time.
  const wasStopped = identity.guard?.conflict !== undefined;
  if (wasStopped) await guard.beforeServing([]);
  const stored = await store.load();
  // A member that has exited on a full disk would otherwise replay its log, and fail to flush again.
  if (config.dataDir !== ':memory:') await context.diskSpace.enough(unappliedBytes(stored));
  const { loaded: found, machine } = await loadCommitted(store, stored, heap);
  const { clusterId, memberId, boot, hardState, applied } = found;
  const point = { term: hardState.term, applied: applied.index, revision: machine.revision };
  // Log the last entry's term and index: after quorum loss, operators compare them to find the most recent member.
  const { term: lastTerm, index: lastIndex } = found.entries.at(-1) ?? found.logStart;
  logger.info('state loaded', { clusterId, memberId, boot, ...point, lastTerm, lastIndex });
  const { bootstrapDisks } = identity;
  const configuredId = bootstrappedId(config.clusterId, bootstrapDisks);
  if ((clusterId !== configuredId && config.initialCluster.length > 1) || memberId !== config.memberId) {
    logger.info('using the identity in the data directory: the bootstrap flags are ignored');
  }
  if (!wasStopped) await guard.beforeServing(machine.members());
  if (config.forceNewCluster) peerPort.close();
  const forced = await forceNewCluster({
    store,
    identityFile,
    identity: guard.identity,
    loaded: found,
    machine,
    nowMs: context.clock.wallTime(),
    isWanted: config.forceNewCluster,
    findLivePeer: () =>
      findLivePeer({ config, identity, members: machine.memberRecords(), certificates, logger, signal }),
    logger,
  });
  if (forced !== found) {
    machine.discardData();
    const newIdentity = forcedIdentity(guard.identity, forced.clusterId);
    const newGuard = new SplitGuard({ config, identityFile, identity: newIdentity, certificates, logger });
    return { loaded: forced, machine: await loadState(store, heap), bootstrapDisks, guard: newGuard };
  }
  checkLogFault(identity.logFault);
  if (found.divergedIndex === undefined) return { loaded: found, machine, bootstrapDisks, guard };
  const { initialCluster } = config;
  machine.discardData();
  const members = machine.members();
  const loaded = await resyncState({ store, loaded: found, members, initialCluster, certificates, logger, signal });
  return { ...(await loadCommitted(store, loaded, heap)), bootstrapDisks, guard };
}

function unappliedBytes({ entries, applied }: LoadedMember): number {
  return entries.reduce((sum, { index, data }) => sum + (index > applied.index ? data.length : 0), 0);
}

/** Builds the state machine from the store, and applies the committed entries that the stored state lacks. */
async function loadCommitted(
  store: MemberStore,
  loaded: LoadedMember,
  heap: HeapAccount,
): Promise<Pick<MemberState, 'loaded' | 'machine'>> {
  const machine = await loadState(store, heap);
  const afterSlice = (stateBytes: number): Promise<void> => {
    heap.assertLoadable(stateBytes, occupiedHeapBytes);
    return yieldToEventLoop(systemClock);
  };
  const replayed = await replayCommitted(loaded, { store, machine, knownLevel: FEATURE_LEVEL, afterSlice });
  heap.forgetMeasurements();
  return { loaded: replayed, machine };
}

/** Builds the state machine from the store. Rejects with HeapError if it does not fit into the heap. */
export async function loadState(store: MemberStore, heap: HeapAccount): Promise<StateMachine> {
  heap.forgetMeasurements();
  const machine = await rebuildState(store, (stateBytes) => heap.assertLoadable(stateBytes, occupiedHeapBytes));
  // A measurement during the loading took the new state for memory of another kind.
  heap.forgetMeasurements();
  return machine;
}
