/**
 * The audit log: one line for each backup, each action of the web console, each forced release over REST, and each call that
 * rpc/access-rules.ts marks as a `change`.
 */
import type { Logger } from '../../lib/logger.ts';
import { traceFields } from '../../lib/trace-context.ts';
import type { Credentials } from './auth-member.ts';

export interface AuditedCall {
  /** The gRPC method path: `/package.Service/Method`, `/console/ACTION`, or `DELETE /locks`. */
  readonly path: string;
  /** The authenticated user's name, or '' if the client is not authenticated. */
  readonly user: string;
  readonly credentials: Credentials;
  /** The object that the call applies to. Absent if the call applies to the whole member or cluster. */
  readonly target?: string | undefined;
}

export function audit(logger: Logger, { path, user, credentials, target }: AuditedCall, outcome: string): void {
  const facts = { call: path, user, address: credentials.address(), ...(target !== undefined && { target }), outcome };
  logger.info('audit', { ...facts, ...traceFields(credentials.traceparent?.()) });
}
