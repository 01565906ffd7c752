/** `quorate dev` runs a local cluster for development. Each member is a child process, `quorate dev-member FLAGS`. */
import { ownVersion } from '../common/platform/package-root.ts';
import { ConfigError } from './config/config.ts';
import { checkPorts, claimDataDir } from './dev/dev-checks.ts';
import { DevCluster, type LeaderReport } from './dev/dev-cluster.ts';
import { type DevPlan, planDev } from './dev/dev-plan.ts';
import { type ExitReason, FatalError } from './host/exit-codes.ts';
import { LEADER_KNOWN } from './node/status-notifier.ts';
import { type HostProcess, stopTimeoutMs } from './run.ts';

const USAGE = `Usage: quorate dev [flags]

Runs a cluster for development on 127.0.0.1, and prints its endpoints when it is ready. Ctrl-C stops it.
Each member is a separate process: kill one of three to test a failover.

  --members N      Number of members: 1 or 3 (default: 1)
  --port PORT      First of two consecutive ports for each member, one for clients and one for peers
                   (default: client ports 2379, 22379 and 32379, and peer ports 2380, 22380 and 32380)
  --data-dir DIR   Keep the data in DIR/m1, DIR/m2 and DIR/m3 for the next run (default: in memory)

All other flags are passed to each member, such as --log-level=info. See quorate --help.
QUORATE_* and ETCD_* environment variables are ignored.
`;

const PARENT_CHECK_MS = 500;

/** Runs the command. `host.args` holds the arguments after the word `dev`. */
export async function dev(host: HostProcess): Promise<ExitReason> {
  try {
    const plan = planDev(host.args, host.environment);
    if (plan.action === 'run') return await runCluster(host, plan);
    host.printOut(plan.action === 'help' ? USAGE : `quorate ${ownVersion()}\n`);
    return 'stopped';
  } catch (error) {
    if (!(error instanceof ConfigError || error instanceof FatalError)) throw error;
    host.printError(`quorate dev: ${error.message}\n`);
    return error instanceof FatalError ? error.reason : 'badConfig';
  }
}

async function runCluster(host: HostProcess, plan: DevPlan): Promise<ExitReason> {
  if (plan.ignored.length > 0) host.printError(`quorate dev: ignoring ${plan.ignored.join(', ')}\n`);
  await checkPorts(plan.members);
  if (plan.dataDir !== undefined) await claimDataDir(plan.dataDir, plan.layout);
  const command = [...process.execArgv, process.argv[1] ?? '', 'dev-member'];
  // A member limits its own shutdown, unless it is suspended or hangs.
  const cluster = new DevCluster(plan, { ...host, command, killAfterMs: stopTimeoutMs + 1_000 });
  host.onSignal(() => cluster.stop());
  process.stdout.on('error', () => cluster.stop());
  onNpxExit(host, () => cluster.stop());
  return cluster.run();
}

/** npx forwards SIGTERM only to the shell in which it runs this command. That shell exits, so the parent PID changes. */
function onNpxExit({ environment }: HostProcess, listener: () => void): void {
  const { npm_lifecycle_event: event, npm_lifecycle_script: script = '' } = environment;
  if (event !== 'npx' || !/^['"]?quorate\b/.test(script)) return;
  const parent = process.ppid;
  setInterval(() => {
    if (process.ppid !== parent) listener();
  }, PARENT_CHECK_MS);
}

/**
 * Returns the host of a member that `quorate dev` has started. The member reports leaders over the IPC channel. It stops
 * on a message, or when the channel closes, so that it does not outlive a parent that was killed.
 */
export function devMemberHost(host: HostProcess): HostProcess {
  let isStopping = false;
  return {
    ...host,
    onSignal(listener) {
      const stop = (): void => {
        if (!isStopping) listener('quorate dev');
        isStopping = true;
      };
      host.onSignal(listener);
      process.on('message', stop).on('disconnect', stop);
      if (!process.connected) setImmediate(stop);
    },
    createLogger(settings) {
      const logger = host.createLogger(settings);
      return {
        ...logger,
        info(message, fields) {
          logger.info(message, fields);
          if (message !== LEADER_KNOWN) return;
          const report: LeaderReport = { isLeader: fields?.['role'] === 'leader', term: Number(fields?.['term']) };
          process.send?.(report, () => undefined);
        },
        // All members stop together, so broken peer connections are expected then.
        warn: (message, fields) => logger[isStopping ? 'info' : 'warn'](message, fields),
      };
    },
  };
}
