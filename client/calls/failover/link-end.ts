import type { ErrorCode } from '../../core/error-code.ts';
import type { Refusal } from '../../core/session-ledger.ts';
import type { CallStatus } from '../../transport/transport.ts';
import { classifyStatus, codeOfFailure } from '../call-faults.ts';

/** Why a Link has failed. */
export type LinkEnd =
  | { readonly kind: 'status'; readonly status: CallStatus }
  /** The member has ended a session stream with a Goodbye frame. */
  | { readonly kind: 'goodbye'; readonly refusal: Refusal }
  /** The client has closed the stream. Without a `code`, as after a timeout, it also gives up the connection. */
  | { readonly kind: 'left'; readonly reason: string; readonly code?: ErrorCode };

/** Describes why a link failed, for logs and error messages. */
export function describeEnd(end: LinkEnd): string {
  if (end.kind === 'left') return end.reason;
  if (end.kind === 'goodbye') return `${end.refusal.code}: ${end.refusal.message}`;
  const { name, text } = end.status;
  return name === 'UNAVAILABLE' ? text : `${name}: ${text}`;
}

export function codeOfEnd(end: LinkEnd): ErrorCode {
  if (end.kind === 'left') return end.code ?? 'UNAVAILABLE';
  return (end.kind === 'status' ? classifyStatus(end.status) : codeOfFailure(end.refusal)).code;
}
