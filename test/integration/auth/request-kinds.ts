/** The request kinds of the matrix: every RPC of every service, and every session request. */
import { servedServices } from '../../../server/rpc/client-services.ts';
import type { Connection } from '../../../client/transport/transport.ts';
import type { Verdict } from './auth-result.ts';
import { REQUESTS } from './call-requests.ts';
import { type Caller, type LeaseState, maySend, pathOf, RULES } from './call-rules.ts';
import type { ArgumentGenerator } from './argument-generator.ts';
import { type PendingCall, call } from './member-call.ts';
import type { UserSession } from './user-session.ts';
import { randomSessionRequest, KINDS } from './session-requests.ts';

/** One user's connection and session to one member. */
export interface UserClient {
  readonly member: bigint;
  readonly connection: Connection;
  readonly session: UserSession;
  readonly token: string | undefined;
}

export interface TestRequest {
  readonly rule: 'everybody' | ((caller: Caller, leaseState: LeaseState) => boolean);
  readonly send: (client: UserClient) => PendingCall;
  /** Formats the request for failure messages. */
  readonly text: () => string;
}

export interface RequestKind {
  readonly name: string;
  readonly testRequest: (generator: ArgumentGenerator) => TestRequest;
}

export const REQUEST_KINDS: readonly RequestKind[] = [
  ...servedServices.flatMap(callsOf),
  ...KINDS.map(sessionRequests),
];

function callsOf(service: (typeof servedServices)[number]): readonly RequestKind[] {
  return Object.values(service.methods).map(({ name, requestType, requestStream, responseStream }) => {
    const path = pathOf(service, { name });
    return {
      name: path,
      testRequest: (generator) => {
        const [rule, drawRequest] = [RULES.get(path), REQUESTS.get(path)];
        if (rule === undefined)
          throw new Error(`${path}: add its authorization rule to test/integration/auth/call-rules.ts`);
        if (drawRequest === undefined)
          throw new Error(`${path}: test/integration/auth/call-requests.ts has no request for it`);
        const request = drawRequest(generator);
        return {
          rule: rule === 'everybody' ? rule : (caller, leaseState) => rule(caller, request, leaseState),
          send: ({ connection, token }) =>
            call(connection, { path, isStream: requestStream || responseStream, request }, token),
          text: () => readable(requestType.decode(request)),
        };
      },
    };
  });
}

function sessionRequests(kind: (typeof KINDS)[number]): RequestKind {
  return {
    name: `session ${kind}`,
    testRequest: (generator) => {
      const request = randomSessionRequest(kind, generator);
      return {
        rule: (caller, leaseState) => maySend(caller, request, leaseState),
        send: ({ session }) => session.send(request),
        text: () => readable(request.value),
      };
    },
  };
}

export function verdictOf(
  { rule }: TestRequest,
  login: 'none' | 'valid' | 'ended',
  caller: Caller,
  leaseState: LeaseState,
): Verdict {
  if (rule === 'everybody') return 'allowed';
  if (login === 'none') return 'unauthenticated';
  if (login === 'ended') return 'invalid token';
  return rule(caller, leaseState) ? 'allowed' : 'denied';
}

function readable(message: unknown): string {
  return JSON.stringify(message, (_, value: unknown) => {
    if (typeof value === 'bigint') return String(value);
    return isBytes(value) ? Buffer.from(value.data).toString('latin1') : value;
  });
}

/** Recognizes the JSON form of a Buffer. */
function isBytes(value: unknown): value is { readonly data: number[] } {
  return typeof value === 'object' && value !== null && 'type' in value && value.type === 'Buffer' && 'data' in value;
}
