/**
 * Tells systemd that this member serves, so that whatever is ordered after it can begin. Node has no Unix datagram sockets, so a
 * command of systemd's own says it.
 */
import { execFile } from 'node:child_process';
import type { Environment } from '../config/config-sources.js';
import type { Logger } from '../lib/logger.js';

const COMMAND = 'systemd-notify';
const TIMEOUT_MS = 10_000;

/** Only systemd sets `NOTIFY_SOCKET`, and only for a unit that waits for this. Resolves when it is said, or has failed: with a warning. */
export function tellReady(environment: Environment, logger: Logger): Promise<void> {
  if ((environment['NOTIFY_SOCKET'] ?? '') === '') return Promise.resolve();
  return new Promise((resolve) => {
    execFile(COMMAND, ['--ready'], { env: { ...environment }, timeout: TIMEOUT_MS }, (error) => {
      if (error !== null) {
        const advice = `systemd takes this member for one that still starts: install ${COMMAND}, or set Type=exec in its unit`;
        logger.warn(advice, { error: error.message });
      }
      resolve();
    });
  });
}
