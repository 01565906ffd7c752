/**
 * Checks the application's own `node-cron`, whose tasks `clusterCron` coordinates. The main entry point must not import
 * this module, because bundlers would then require that optional package.
 */
import { messageOf, propertyOf, QuorateError } from '../../core/quorate-error.ts';

const INSTALL = 'clusterCron needs node-cron 4.6 or later: npm install node-cron@4';

interface AnyNodeCron {
  readonly parse?: unknown;
  readonly setRunCoordinator?: unknown;
}

/**
 * Marks a success, because even a repeated dynamic import is real I/O, which must not happen on a virtual clock. The mark
 * is global, because `quorate/testing` makes the check for an application that may use `@quorate/client`.
 */
const IS_CHECKED = Symbol.for('@quorate/client/node-cron-checked');

/** Rejects with UNSUPPORTED and an install hint if the application's `node-cron` is missing or too old. */
export async function checkInstalledNodeCron(): Promise<void> {
  if (IS_CHECKED in globalThis) return;
  await checkNodeCron(() => import('node-cron'));
  Object.defineProperty(globalThis, IS_CHECKED, { value: true, configurable: true });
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
