/** Warns about requests and streams that a member refuses for a limit, because the client retries them in the background. */
import type { Clock } from '../lib/clock.ts';
import { type Logger, warnEveryMinute } from '../lib/logger.ts';
import { classifyStatus } from './call-faults.ts';
import type { LinkEnd } from './failover/link-end.ts';

interface WarningDeps {
  readonly clock: Clock;
  readonly logger?: Pick<Logger, 'warn'> | undefined;
}

const LIMIT_CODES = /^(NO_SPACE|TOO_MANY_(REQUESTS|LEASES|GRANTS|SESSIONS))$/;

/** Logs at most one warning a minute for each logger, subject and code. */
export function warnOfRefusal(
  { clock, logger }: WarningDeps,
  subject: 'request' | 'stream' | 'watch',
  { code, detail }: { readonly code: string; readonly detail: string },
): void {
  if (logger === undefined || !LIMIT_CODES.test(code)) return;
  warnEveryMinute(logger, clock.now(), `a member refused a ${subject} with ${code}`, detail);
}

export function warnOfRefusedLink(deps: WarningDeps, end: LinkEnd): void {
  if (end.kind !== 'left')
    warnOfRefusal(deps, 'stream', end.kind === 'status' ? classifyStatus(end.status) : end.refusal);
}
