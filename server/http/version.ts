/**
 * `GET /version`: the etcd version that this member is compatible with. Some clients require two full x.y.z versions.
 */
import { etcdApiVersion } from '../member/etcd-version.js';
import { JSON_TYPE, type Routes } from './routes.js';

export function addVersion(routes: Routes): void {
  const etcdcluster = etcdApiVersion.replace(/\d+$/, '0');
  const body = JSON.stringify({ etcdserver: etcdApiVersion, etcdcluster });
  routes.add('/version', () => ({ status: 200, type: JSON_TYPE, body }));
}
