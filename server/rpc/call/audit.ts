/** The audit trail: a line in the log for each call that changes the cluster, or reads all of it. */
import type { Logger } from '../../lib/logger.js';
import { traceFields } from '../../lib/trace-context.js';
import type { Credentials } from '../../member/auth/auth-member.js';

export interface AuditedCall {
  /** /package.Service/Method. */
  readonly path: string;
  /** '': nobody knows. */
  readonly user: string;
  readonly credentials: Credentials;
}

export function audit(logger: Logger, { path, user, credentials }: AuditedCall, outcome: string): void {
  const facts = { call: path, user, address: credentials.address(), outcome };
  logger.info('audit', { ...facts, ...traceFields(credentials.traceparent?.()) });
}
