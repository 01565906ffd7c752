/**
 * Notifies systemd that the member is ready, so that dependent units can start. Node.js has no Unix datagram sockets,
 * so this runs `systemd-notify`.
 */
import { execFile } from 'node:child_process';
import type { Environment } from '../config/config-sources.ts';
import type { Logger } from '../lib/logger.ts';

const COMMAND = 'systemd-notify';
const TIMEOUT_MS = 10_000;

/** Sends the notification if systemd has set `NOTIFY_SOCKET`. A failure is logged as a warning and does not reject. */
export function notifyReady(environment: Environment, logger: Logger): Promise<void> {
  if ((environment['NOTIFY_SOCKET'] ?? '') === '') return Promise.resolve();
  return new Promise((resolve) => {
    execFile(COMMAND, ['--ready'], { env: { ...environment }, timeout: TIMEOUT_MS }, (error) => {
      if (error !== null) {
        const advice = `cannot notify systemd that this member is ready: install ${COMMAND}, or set Type=exec in its unit`;
        logger.warn(advice, { error: error.message });
      }
      resolve();
    });
  });
}
