/**
 * Maintenance.Downgrade. Quorate needs no preparation for a downgrade: members are replaced one by one, and a release
 * can join if it supports the cluster's feature level (the version number of the features in use). VALIDATE and ENABLE
 * therefore only check the target release, and CANCEL fails.
 */
import {
  type DowngradeRequest,
  DowngradeRequest_DowngradeAction as DowngradeAction,
} from '@quorate/proto/etcd/maintenance.js';
import { releaseLevels } from '../../lib/feature-level.js';
import { QuorateError } from '../../lib/quorate-error.js';

const VERSION = /^v?(\d+\.\d+)(\.\d+)?$/;

/** Throws unless the downgrade's target release supports `level`, the version of the features the cluster uses. */
export function checkDowngrade({ action, version }: DowngradeRequest, level: number): void {
  if (action === DowngradeAction.CANCEL) throw new QuorateError('NO_DOWNGRADE');
  if (action !== DowngradeAction.VALIDATE && action !== DowngradeAction.ENABLE) {
    throw new QuorateError('UNIMPLEMENTED', `/etcdserverpb.Maintenance/Downgrade: action ${action}`);
  }
  const release = VERSION.exec(version)?.[1];
  if (release === undefined)
    throw new QuorateError('DOWNGRADE_BAD_VERSION', `${JSON.stringify(version)} is not a version such as 0.1`);
  const known = releaseLevels.get(release);
  if (known === undefined) {
    const releases = [...releaseLevels.keys()].join(', ');
    throw new QuorateError(
      'DOWNGRADE_BAD_TARGET',
      `${release} is not one of the earlier releases of Quorate: ${releases}`,
    );
  }
  if (level > known) {
    const detail = `the cluster uses features of level ${level}, and release ${release} supports only up to level ${known}`;
    throw new QuorateError('DOWNGRADE_BAD_TARGET', detail);
  }
}
