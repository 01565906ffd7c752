/** What a member begins with on an empty disk: as one of those that found a cluster, or as one that joins it. */
import type { ServerConfig } from '../config/config.js';
import { type DiscoveryParts, withDiscovered } from './dns-discovery.js';
import { agreeOnFounders } from './new-cluster.js';
import { joinCluster, type JoinParts } from './join.js';
import type { Logger } from '../lib/logger.js';
import type { EngineName } from '../storage/engine/engine.js';
import { firstNumberOf, type Founders } from '../storage/data-dir/bootstrap-disks.js';
import {
  checkRestored,
  type IdentityFile,
  readIdentity,
  type StoredIdentity,
  writeIdentity,
} from '../storage/data-dir/identity.js';
import type { OpenMemberStoreOptions } from '../storage/open-member-store.js';

export type Beginning = Pick<OpenMemberStoreOptions, 'identity' | 'bootstrap'>;

/** For a disk that holds a member already nothing of it counts. */
export async function beginningOf(
  config: ServerConfig,
  engine: EngineName,
  identityFile: IdentityFile,
  parts: DiscoveryParts & JoinParts,
): Promise<Beginning> {
  const stored = await readIdentity(identityFile);
  checkRestored(stored);
  const isThere = stored?.phase === 'ready';
  if (isThere || config.discoverySrv === '') return begin(config, engine, identityFile, parts);
  return withDiscovered(config, parts, (found, signal) => begin(found, engine, identityFile, { ...parts, signal }));
}

async function begin(
  config: ServerConfig,
  engine: EngineName,
  identityFile: IdentityFile,
  parts: JoinParts,
): Promise<Beginning> {
  const { certificates, logger, signal } = parts;
  const stored = await readIdentity(identityFile);
  if (stored !== undefined && hasFounded(stored, config)) return founding(config, stored.founders);
  for (;;) {
    let callers: readonly string[] = [];
    if (config.initialClusterState === 'new') {
      const agreed = await agreeOnFounders({ config, engine, identityFile, certificates, logger, signal });
      if (agreed.kind === 'found') return founding(config, agreed.founders);
      sayLost(config, logger);
      ({ callers } = agreed);
    }
    // Its log and its configuration come from the leader.
    const joined = await joinCluster(config, parts, callers);
    if (joined === undefined) continue;
    const { identity, members } = joined;
    await writeIdentity(identityFile, { ...identity, engine, phase: 'founding', founders: new Map(), isAlone: false });
    return { identity, bootstrap: { conf: { voters: [], learners: [] }, members } };
  }
}

/** One that has joined has an id of its own. Without its first state it knows nothing yet, and asks again. */
function hasFounded({ phase, founders, memberId }: StoredIdentity, config: ServerConfig): boolean {
  if (phase === 'creating') return founders.size > 0 || memberId === config.memberId;
  return phase === 'ready';
}

function sayLost({ joinsByItself }: ServerConfig, logger: Logger): void {
  const known = 'the cluster knows this member, whose disk is empty';
  if (joinsByItself) logger.warn(`${known}: its data was lost. It joins as a new one`);
  else
    logger.warn(
      `${known}. If it was just added, it joins now. Else its data was lost: remove it with \`etcdctl member remove\`, if it is still listed, and add it again`,
    );
}

function founding(config: ServerConfig, founders: Founders): Beginning {
  const { initialCluster } = config;
  const conf = { voters: initialCluster.map(({ id }) => id), learners: [] };
  const members = initialCluster.map(({ id, name, peerUrls }) => ({ id, name, peerUrls, clientUrls: [] }));
  return { identity: config, bootstrap: { conf, members, firstNumber: firstNumberOf(founders) } };
}
