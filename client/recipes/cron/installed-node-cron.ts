/**
 * Checks the application's own `node-cron`, whose tasks `clusterCron` coordinates. The main entry point must not import
 * this module, because bundlers would then require that optional package.
 */
import { messageOf, propertyOf, QuorateError } from '../../core/quorate-error.js';

const INSTALL = 'clusterCron needs node-cron 4.6 or later: npm install node-cron@4';

interface AnyNodeCron {
  readonly parse?: unknown;
  readonly setRunCoordinator?: unknown;
}

/** Caches a success, because even a repeated dynamic import is asynchronous and takes time. */
let isChecked = false;

/** Rejects with UNSUPPORTED and an install hint if the application's `node-cron` is missing or too old. */
export async function checkInstalledNodeCron(): Promise<void> {
  if (isChecked) return;
  await checkNodeCron(() => import('node-cron'));
  isChecked = true;
}

export async function checkNodeCron(load: () => Promise<AnyNodeCron>): Promise<void> {
  let nodeCron: AnyNodeCron;
  try {
    nodeCron = await load();
  } catch (error) {
    const isMissing = ['ERR_MODULE_NOT_FOUND', 'MODULE_NOT_FOUND'].includes(String(propertyOf(error, 'code')));
    // On load, node-cron locates its own files, which fails in a CommonJS bundle.
    const notLoaded = `node-cron failed to load (${messageOf(error)}): exclude it from your bundle, for example with esbuild --external:node-cron`;
    throw new QuorateError('UNSUPPORTED', { detail: isMissing ? INSTALL : notLoaded, cause: error });
  }
  // A node-cron release without run coordinators would silently run the task on every instance.
  if (nodeCron.parse === undefined || nodeCron.setRunCoordinator === undefined) {
    throw new QuorateError('UNSUPPORTED', { detail: `the node-cron that is installed is too old; ${INSTALL}` });
  }
}
