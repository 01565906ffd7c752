/**
 * etcd's command that prepares a cluster for the release before. Here nothing has to be prepared: members are replaced one by one, and
 * the features in use decide how far back that goes. So a question is answered, and nothing begins that could be called off.
 */
import {
  type DowngradeRequest,
  DowngradeRequest_DowngradeAction as DowngradeAction,
} from '@quorate/proto/etcd/maintenance.js';
import { releaseLevels } from '../../lib/feature-level.js';
import { QuorateError } from '../../lib/quorate-error.js';

const VERSION = /^v?(\d+\.\d+)(\.\d+)?$/;

/** Throws unless members of the release can take part in a cluster of the feature level `level`. */
export function checkDowngrade({ action, version }: DowngradeRequest, level: number): void {
  if (action === DowngradeAction.CANCEL) throw new QuorateError('NO_DOWNGRADE');
  if (action !== DowngradeAction.VALIDATE && action !== DowngradeAction.ENABLE) {
    throw new QuorateError('UNIMPLEMENTED', `/etcdserverpb.Maintenance/Downgrade: action ${action}`);
  }
  const release = VERSION.exec(version)?.[1];
  if (release === undefined)
    throw new QuorateError('DOWNGRADE_BAD_VERSION', `${JSON.stringify(version)} is not like 0.1`);
  const known = releaseLevels.get(release);
  if (known === undefined) {
    const releases = [...releaseLevels.keys()].join(', ');
    throw new QuorateError('DOWNGRADE_BAD_TARGET', `${release} is no earlier release of Quorate: ${releases}`);
  }
  if (level > known) {
    const detail = `the cluster uses features of level ${level}, and release ${release} knows none above ${known}`;
    throw new QuorateError('DOWNGRADE_BAD_TARGET', detail);
  }
}
