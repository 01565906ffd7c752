/**
 * Maintenance.Downgrade. In etcd, a successful VALIDATE or ENABLE means that the target release can be started on each member's
 * data directory. The previous release of Quorate cannot open the directories of this one, so both actions fail, and the error's
 * detail names the steps that work instead. CANCEL fails too, because no downgrade is ever in progress.
 */
import {
  type DowngradeRequest,
  DowngradeRequest_DowngradeAction as DowngradeAction,
} from '../../../proto/gen/etcd/maintenance.ts';
import { PREVIOUS_RELEASE } from '../../lib/feature-level.ts';
import { QuorateError } from '../../lib/quorate-error.ts';

/** A version, optionally with the release's commit as build metadata: `0.11` or `0.11.0+e4738db3`. */
const VERSION = /^v?(\d+\.\d+)(?:\.\d+)?(?:\+(\w+))?$/;

/** Throws the reason why the target release cannot run on the members' data. `level` is the cluster's feature level. */
export function refuseDowngrade({ action, version }: DowngradeRequest, level: number): never {
  if (action === DowngradeAction.CANCEL) throw new QuorateError('NO_DOWNGRADE');
  if (action !== DowngradeAction.VALIDATE && action !== DowngradeAction.ENABLE) {
    throw new QuorateError('UNIMPLEMENTED', `/etcdserverpb.Maintenance/Downgrade: action ${action}`);
  }
  const [, minor, commit] = VERSION.exec(version) ?? [];
  const target = PREVIOUS_RELEASE;
  const name = `${target.version}.0+${target.commit}`;
  if (minor === undefined) {
    const detail = `${JSON.stringify(version)} is not a version such as ${target.version} or ${name}`;
    throw new QuorateError('DOWNGRADE_BAD_VERSION', detail);
  }
  if (minor !== target.version || (commit !== undefined && commit !== target.commit))
    throw new QuorateError('DOWNGRADE_BAD_TARGET', `${version} is not the previous release of Quorate, ${name}`);
  if (level > target.level) {
    const detail = `the cluster uses features of level ${level}, and release ${name} supports only up to level ${target.level}`;
    throw new QuorateError('DOWNGRADE_BAD_TARGET', detail);
  }
  const detail = `release ${name} cannot open the data directories of this release: replace the members one at a time \
with empty data directories, or restore a backup. The cluster's feature level allows both`;
  throw new QuorateError('DOWNGRADE_BAD_TARGET', detail);
}
