/** Warns about requests and streams that a member refuses for a limit, because the client retries them in the background. */
import type { Clock } from '../lib/clock.js';
import type { Logger } from '../lib/logger.js';
import { classifyStatus } from './call-faults.js';
import type { LinkEnd } from './failover/link-end.js';

interface WarningDeps {
  readonly clock: Clock;
  readonly logger?: Pick<Logger, 'warn'> | undefined;
}

const INTERVAL_MS = 60_000;
const LIMIT_CODES = /^(NO_SPACE|TOO_MANY_(REQUESTS|LEASES|GRANTS|SESSIONS))$/;
const warnedAt = new WeakMap<object, Map<string, number>>();

/** Logs at most one warning a minute for each logger, subject and code. */
export function warnOfRefusal(
  { clock, logger }: WarningDeps,
  subject: 'request' | 'stream' | 'watch',
  { code, detail }: { readonly code: string; readonly detail: string },
): void {
  if (logger === undefined || !LIMIT_CODES.test(code)) return;
  const times = warnedAt.get(logger) ?? new Map<string, number>();
  const message = `a member refused a ${subject} with ${code}`;
  if (clock.now() - (times.get(message) ?? -Infinity) < INTERVAL_MS) return;
  warnedAt.set(logger, times.set(message, clock.now()));
  logger.warn(detail === '' ? message : `${message}: ${detail}`);
}

export function warnOfRefusedLink(deps: WarningDeps, end: LinkEnd): void {
  if (end.kind !== 'left')
    warnOfRefusal(deps, 'stream', end.kind === 'status' ? classifyStatus(end.status) : end.refusal);
}
