/**
 * Maintenance.Downgrade. Quorate needs no preparation for a downgrade: members are replaced one by one, and the previous
 * release can join if it supports the cluster's feature level (the version number of the features in use). VALIDATE and ENABLE
 * therefore only check the target release, and CANCEL fails.
 */
import {
  type DowngradeRequest,
  DowngradeRequest_DowngradeAction as DowngradeAction,
} from '../../../proto/gen/etcd/maintenance.ts';
import { PREVIOUS_RELEASE } from '../../lib/feature-level.ts';
import { QuorateError } from '../../lib/quorate-error.ts';

/** A version, optionally with the release's commit as build metadata: `0.11` or `0.11.0+e4738db3`. */
const VERSION = /^v?(\d+\.\d+)(?:\.\d+)?(?:\+(\w+))?$/;

/** Throws unless the downgrade's target release supports `level`, the version of the features the cluster uses. */
export function checkDowngrade({ action, version }: DowngradeRequest, level: number): void {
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
}
