/**
 * Maintenance.Downgrade. Quorate needs no preparation for a downgrade: members are replaced one by one, and a release
 * can join if it supports the cluster's feature level (the version number of the features in use). VALIDATE and ENABLE
 * therefore only check the target release, and CANCEL fails.
 */
import {
  type DowngradeRequest,
  DowngradeRequest_DowngradeAction as DowngradeAction,
} from '@quorate/proto/etcd/maintenance.js';
import { EARLIER_RELEASES } from '../../lib/feature-level.js';
import { QuorateError } from '../../lib/quorate-error.js';

/** A version, optionally with the release's commit as build metadata: `0.2` or `0.1.0+febb792a`. */
const VERSION = /^v?(\d+\.\d+)(?:\.\d+)?(?:\+(\w+))?$/;

const formatRelease = ({ version, commit }: (typeof EARLIER_RELEASES)[number]): string => `${version}.0+${commit}`;

/** Throws unless the downgrade's target release supports `level`, the version of the features the cluster uses. */
export function checkDowngrade({ action, version }: DowngradeRequest, level: number): void {
  if (action === DowngradeAction.CANCEL) throw new QuorateError('NO_DOWNGRADE');
  if (action !== DowngradeAction.VALIDATE && action !== DowngradeAction.ENABLE) {
    throw new QuorateError('UNIMPLEMENTED', `/etcdserverpb.Maintenance/Downgrade: action ${action}`);
  }
  const [, minor, commit] = VERSION.exec(version) ?? [];
  if (minor === undefined)
    throw new QuorateError(
      'DOWNGRADE_BAD_VERSION',
      `${JSON.stringify(version)} is not a version such as 0.2 or 0.1.0+febb792a`,
    );
  // An ambiguous version selects its oldest release, so that a success holds for every release with that version.
  const target = EARLIER_RELEASES.find(
    (release) => release.version === minor && (commit === undefined || release.commit === commit),
  );
  if (target === undefined) {
    const releases = EARLIER_RELEASES.map(formatRelease).join(', ');
    throw new QuorateError(
      'DOWNGRADE_BAD_TARGET',
      `${version} is not one of the earlier releases of Quorate: ${releases}`,
    );
  }
  if (level > target.level) {
    const possible = EARLIER_RELEASES.filter((release) => release.level >= level).map(formatRelease);
    const detail = `the cluster uses features of level ${level}, and release ${formatRelease(target)} supports only up to level ${target.level}`;
    throw new QuorateError('DOWNGRADE_BAD_TARGET', `${detail}; possible targets: ${possible.join(', ') || 'none'}`);
  }
}
