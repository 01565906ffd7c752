/**
 * Re-executes this program in new network, mount and PID namespaces, with a bridge for the pods. The kernel removes all
 * of its networks, mounts and processes when it exits, even after a crash.
 */
import { spawn, spawnSync } from 'node:child_process';

/** The bridge's address. The DNS server, the API server and the client Service listen on it. */
export const GATEWAY = '10.77.0.1';
export const NAMESPACE = 'default';
export const CLUSTER_DOMAIN = 'cluster.local';

const MARK = 'QUORATE_DRILLS_ISOLATED';
const NEEDED = ['unshare', 'setpriv', 'ip', 'openssl'];

/** Sets up the namespaces. Every pod inherits this resolv.conf, which is like the one that the kubelet writes. */
const SETUP = `set -e
mount -t tmpfs tmpfs /run
mkdir /run/netns
printf 'nameserver ${GATEWAY}\\nsearch ${NAMESPACE}.svc.${CLUSTER_DOMAIN} svc.${CLUSTER_DOMAIN} ${CLUSTER_DOMAIN}\\noptions ndots:5\\n' >/run/resolv.conf
mount --bind /run/resolv.conf /etc/resolv.conf
ip link set lo up
# Without a fixed MAC address, the bridge changes its own as pods come and go.
ip link add pods address 02:00:00:00:00:01 type bridge
ip address add ${GATEWAY}/16 dev pods
ip link set pods up
exec "$@"`;

export const isIsolated: boolean = process.env[MARK] === '1';

/** Returns the reason why the drills cannot run on this machine, or undefined if they can. */
export function missingRequirement(morePrograms: readonly string[] = []): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0)
    return 'they need root on Linux, for network namespaces';
  const missing = [...NEEDED, ...morePrograms].filter((program) => spawnSync(program, ['--help']).error !== undefined);
  return missing.length > 0 ? `these programs are missing: ${missing.join(', ')}` : undefined;
}

/** Runs this program in the new namespaces and resolves with its exit code. */
export function runIsolated(): Promise<number> {
  const own = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--mount-proc', '--kill-child'];
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', 'unshare', ...namespaces, 'sh', '-c', SETUP, 'sh', ...own], {
    stdio: 'inherit',
    env: { ...process.env, [MARK]: '1' },
  });
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code) => resolve(code ?? 1));
  });
}
