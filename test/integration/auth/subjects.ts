/** The request kinds of the matrix: every RPC of every service, and every session request. */
import { servedServices } from '../../../server/rpc/client-services.js';
import type { Connection } from '../../../client/transport/transport.js';
import type { Verdict } from './answer.js';
import { REQUESTS } from './call-requests.js';
import { type Caller, type Holdings, maySend, pathOf, RULES } from './call-rules.js';
import type { Draw } from './draw.js';
import { type PendingCall, call } from './member-line.js';
import type { SessionLine } from './session-line.js';
import { askedOf, KINDS } from './session-requests.js';

/** One user's connection and session to one member. */
export interface Line {
  readonly member: bigint;
  readonly connection: Connection;
  readonly session: SessionLine;
  readonly token: string | undefined;
}

export interface Question {
  readonly rule: 'everybody' | ((caller: Caller, holdings: Holdings) => boolean);
  readonly ask: (line: Line) => PendingCall;
  /** Formats the request for failure messages. */
  readonly text: () => string;
}

export interface Subject {
  readonly name: string;
  readonly question: (draw: Draw) => Question;
}

export const SUBJECTS: readonly Subject[] = [...servedServices.flatMap(callsOf), ...KINDS.map(sessionRequests)];

function callsOf(service: (typeof servedServices)[number]): readonly Subject[] {
  return Object.values(service.methods).map(({ name, requestType, requestStream, responseStream }) => {
    const path = pathOf(service, { name });
    return {
      name: path,
      question: (draw) => {
        const [rule, drawRequest] = [RULES.get(path), REQUESTS.get(path)];
        if (rule === undefined)
          throw new Error(`${path}: add its authorization rule to test/integration/auth/call-rules.ts`);
        if (drawRequest === undefined)
          throw new Error(`${path}: test/integration/auth/call-requests.ts has no request for it`);
        const request = drawRequest(draw);
        return {
          rule: rule === 'everybody' ? rule : (caller, holdings) => rule(caller, request, holdings),
          ask: ({ connection, token }) =>
            call(connection, { path, isStream: requestStream || responseStream, request }, token),
          text: () => readable(requestType.decode(request)),
        };
      },
    };
  });
}

function sessionRequests(kind: (typeof KINDS)[number]): Subject {
  return {
    name: `session ${kind}`,
    question: (draw) => {
      const asked = askedOf(kind, draw);
      return {
        rule: (caller, holdings) => maySend(caller, asked, holdings),
        ask: ({ session }) => session.ask(asked),
        text: () => readable(asked.value),
      };
    },
  };
}

export function verdictOf(
  { rule }: Question,
  login: 'none' | 'valid' | 'ended',
  caller: Caller,
  held: Holdings,
): Verdict {
  if (rule === 'everybody') return 'allowed';
  if (login === 'none') return 'unauthenticated';
  if (login === 'ended') return 'invalid token';
  return rule(caller, held) ? 'allowed' : 'denied';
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
