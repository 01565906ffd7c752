/** The HTTP health probes `/livez`, `/readyz` and `/health`, and `/version`. */
import { etcdApiVersion, etcdClusterVersion } from '../member/etcd-version.ts';
import type { Health } from '../member/health.ts';
import { addCheckRoutes, type Probe } from './check-routes.ts';
import { JSON_TYPE, type Routes } from './routes.ts';

const STARTING = 'this member has not started yet: see its log for the reason';

/** `/livez` fails when a disk operation takes this long. Even a slow disk under load finishes a write sooner. */
const STUCK_MS = 60_000;

const LIVEZ: Probe = { name: 'livez', checks: ['process', 'disk'], aliases: { serializable_read: ['disk'] } };

const READYZ: Probe = {
  name: 'readyz',
  checks: ['voter', 'state', 'quorum', 'shutdown', 'serializable_read', 'data_corruption', 'members'],
  aliases: { non_learner: ['voter'], linearizable_read: ['state', 'quorum'] },
};

/** `health` returns undefined until the member has started. `diskCallMs` returns the age of the oldest disk call. */
export function addProbes(routes: Routes, health: () => Health | undefined, diskCallMs: () => number): void {
  // Liveness fails only for a hung process or disk. Peers, leadership and load do not affect it.
  addCheckRoutes(routes, LIVEZ, () => [
    // Responding at all proves that the process is alive.
    { name: 'process', problem: undefined },
    { name: 'disk', problem: diskCallMs() < STUCK_MS ? undefined : stuck(diskCallMs()) },
  ]);
  addCheckRoutes(routes, READYZ, () => health()?.checks() ?? [{ name: 'start', problem: STARTING }]);
  routes.add('/health', async (query) => {
    const isSerializable = query.get('serializable') === 'true';
    const read = health()?.readProblem(isSerializable, query.getAll('exclude'));
    const reason = read === undefined ? STARTING : await read;
    const body = JSON.stringify({ health: String(reason === undefined), reason: reason ?? '' });
    return { status: reason === undefined ? 200 : 503, type: JSON_TYPE, body };
  });
  // The etcd version that this member is compatible with. Some clients require two full x.y.z versions.
  const versions = JSON.stringify({
    etcdserver: etcdApiVersion,
    etcdcluster: etcdClusterVersion,
    storage: etcdClusterVersion,
  });
  routes.add('/version', () => ({ status: 200, type: JSON_TYPE, body: versions }));
}

function stuck(ms: number): string {
  return `an operation has been pending for ${Math.floor(ms / 1000)} s`;
}
