/** The HTTP health probes: `/livez` and `/readyz` as in Kubernetes, and `/health` and `/version` as in etcd. */
import { etcdApiVersion } from '../member/etcd-version.js';
import type { Check, Health } from '../member/health.js';
import { type Answer, JSON_TYPE, type Routes, text } from './routes.js';

const STARTING = 'this member has not started yet: see its log for the reason';

/** `/livez` fails when a disk operation takes this long. Even a slow disk under load finishes a write sooner. */
const STUCK_MS = 60_000;

/** `health` returns undefined until the member has started. `diskCallMs` returns the age of the oldest disk call. */
export function addProbes(routes: Routes, health: () => Health | undefined, diskCallMs: () => number): void {
  // Liveness fails only for a hung process or disk. Peers, leadership and load do not affect it.
  routes.add('/livez', () =>
    report('livez', [
      // Responding at all proves that the process is alive.
      { name: 'process', problem: undefined },
      { name: 'disk', problem: diskCallMs() < STUCK_MS ? undefined : stuck(diskCallMs()) },
    ]),
  );
  routes.add('/readyz', () => report('readyz', health()?.checks() ?? [{ name: 'start', problem: STARTING }]));
  routes.add('/health', async (query) => {
    const isSerializable = query.get('serializable') === 'true';
    const read = health()?.readProblem(isSerializable, query.getAll('exclude'));
    const reason = read === undefined ? STARTING : await read;
    const body = JSON.stringify({ health: String(reason === undefined), reason: reason ?? '' });
    return { status: reason === undefined ? 200 : 503, type: JSON_TYPE, body };
  });
  // The etcd version that this member is compatible with. Some clients require two full x.y.z versions.
  const versions = JSON.stringify({ etcdserver: etcdApiVersion, etcdcluster: etcdApiVersion.replace(/\d+$/, '0') });
  routes.add('/version', () => ({ status: 200, type: JSON_TYPE, body: versions }));
}

function stuck(ms: number): string {
  return `an operation has been pending for ${Math.floor(ms / 1000)} s`;
}

/** Formats check results in the style of the Kubernetes API server. */
function report(name: string, checks: readonly Check[]): Answer {
  const isHealthy = checks.every(({ problem }) => problem === undefined);
  const lines = checks.map((check) => {
    if (check.problem !== undefined) return `[-]${check.name} failed: ${check.problem}`;
    return check.note === undefined ? `[+]${check.name} ok` : `[+]${check.name} ok: ${check.note}`;
  });
  return text(isHealthy ? 200 : 503, `${lines.join('\n')}\n${name} check ${isHealthy ? 'passed' : 'failed'}\n`);
}
