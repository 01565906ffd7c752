/** The history format for grants: calls and their outcomes, as plain data. */
import type { GrantEntry, AcquireRequest } from '../../../server/state/model/grant-entry.ts';

export interface GrantOperation {
  readonly client: number;
  readonly member: string;
  readonly call: GrantCall;
  readonly outcome: GrantOutcome;
  /** The invocation time, in ms of real time. */
  readonly startMs: number;
  readonly endMs: number;
}

export type GrantCall =
  | {
      readonly kind: 'acquire';
      readonly request: AcquireRequest;
      readonly mayWait: boolean;
      /** If true, the response is sent when the attempt is granted, not when it is queued. */
      readonly isBlocking: boolean;
    }
  /** Waits until a queued attempt is granted. `change` is the version in the acquire response. */
  | { readonly kind: 'granted'; readonly attempt: string; readonly name: string; readonly change: number }
  | { readonly kind: 'release'; readonly attempt: string; readonly to: string; readonly unlessExtended?: true }
  | { readonly kind: 'extend'; readonly name: string; readonly owner: string; readonly durationMs: number }
  | { readonly kind: 'releaseOwned'; readonly name: string; readonly owner: string }
  | { readonly kind: 'force'; readonly name: string; readonly token: number }
  | { readonly kind: 'proclaim'; readonly attempt: string; readonly token: number; readonly value: string }
  | { readonly kind: 'describe' }
  /** Waits for the next state of the name after version `change`. */
  | { readonly kind: 'next'; readonly name: string; readonly change: number }
  /** A put that succeeds only if the token belongs to a current grant of the name. */
  | {
      readonly kind: 'guarded';
      readonly name: string;
      readonly token: number;
      readonly key: string;
      readonly value: string;
    }
  /** A put that first raises the fence key `mark` to the token, and fails if the fence is already higher. */
  | {
      readonly kind: 'fenced';
      readonly mark: string;
      readonly token: number;
      readonly key: string;
      readonly value: string;
    };

export type GrantOutcome =
  | { readonly kind: 'ok'; readonly answer: GrantAnswer }
  /** The call definitely did not and will not take effect. */
  | { readonly kind: 'failed'; readonly code: string }
  /** Indeterminate: the call may have taken effect, or may still do so. */
  | { readonly kind: 'unknown'; readonly code: string };

/** The holders and waiters of a name at version `change`, which counts the changes to all grants. */
export interface QueueState {
  readonly name: string;
  readonly change: number;
  readonly granted: readonly GrantEntry[];
  readonly waiting: readonly GrantEntry[];
}

export type GrantAnswer =
  | {
      readonly kind: 'acquire';
      readonly place: number;
      readonly token: number;
      readonly slots: readonly number[];
      readonly change: number;
    }
  | { readonly kind: 'granted'; readonly token: number; readonly slots: readonly number[]; readonly change: number }
  | { readonly kind: 'release'; readonly released: boolean }
  /** The response to an extension or a release by owner. */
  | { readonly kind: 'owned'; readonly wasHeld: boolean }
  | { readonly kind: 'force' }
  | { readonly kind: 'proclaim' }
  | { readonly kind: 'describe'; readonly queues: readonly QueueState[] }
  | { readonly kind: 'next'; readonly queue: QueueState }
  | { readonly kind: 'guarded'; readonly succeeded: boolean; readonly revision: number }
  | { readonly kind: 'fenced'; readonly revision: number };

export function describeGrantCall(call: GrantCall): string {
  switch (call.kind) {
    case 'acquire': {
      const { attempt, names, mode, weight, capacity, priority, lease, lockDelayMs, owner, durationMs } = call.request;
      const size = capacity === 0 ? '' : ` ${weight} of ${capacity}`;
      const extras = `${priority === 0 ? '' : ` priority ${priority}`}${lockDelayMs === 0 ? '' : ` delay ${lockDelayMs} ms`}${owner === '' ? '' : ` for ${owner}`}`;
      const duration = durationMs === undefined ? '' : ` expiring after ${durationMs} ms`;
      return `${call.mayWait ? (call.isBlocking ? 'attain' : 'acquire') : 'try'} ${attempt} ${mode} ${names.join('+')}${size} on lease ${lease}${extras}${duration}`;
    }
    case 'granted':
      return `wait for ${call.attempt} from ${call.change}`;
    case 'release':
      return `release ${call.attempt}${call.to === '' ? '' : ` to ${call.to}`}${call.unlessExtended ? ' unless extended' : ''}`;
    case 'extend':
      return `extend ${call.name} for ${call.owner} to ${call.durationMs} ms`;
    case 'releaseOwned':
      return `release ${call.name} for ${call.owner}`;
    case 'force':
      return `force ${call.token} off ${call.name}`;
    case 'proclaim':
      return `proclaim ${call.value} under ${call.token}`;
    case 'describe':
      return 'describe';
    case 'next':
      return `observe ${call.name} from ${call.change}`;
    case 'guarded':
      return `put ${call.key}=${call.value} if ${call.token} holds ${call.name}`;
    case 'fenced':
      return `put ${call.key}=${call.value} behind ${call.mark} at ${call.token}`;
  }
}

export function describeGrantOutcome(outcome: GrantOutcome): string {
  if (outcome.kind !== 'ok') return `${outcome.kind} ${outcome.code}`;
  const { answer } = outcome;
  switch (answer.kind) {
    case 'acquire':
      return `ok place ${answer.place} token ${answer.token} at ${answer.change}`;
    case 'granted':
      return `ok token ${answer.token} at ${answer.change}`;
    case 'release':
      return answer.released ? 'ok' : 'ok, nothing to release';
    case 'owned':
      return answer.wasHeld ? 'ok' : 'ok, not held';
    case 'describe':
      return `ok ${answer.queues.map(describeQueue).join(', ')}`;
    case 'next':
      return `ok ${describeQueue(answer.queue)}`;
    case 'guarded':
      return answer.succeeded ? `ok revision ${answer.revision}` : 'ok, not current';
    case 'fenced':
      return `ok revision ${answer.revision}`;
    default:
      return 'ok';
  }
}

export function describeGrantOperation({ client, member, call, outcome, startMs, endMs }: GrantOperation): string {
  const said = `${describeGrantCall(call)} at ${member} -> ${describeGrantOutcome(outcome)}`;
  return `client ${client}: ${said} (${Math.round(startMs)}-${Math.round(endMs)} ms)`;
}

export function describeQueue({ name, change, granted, waiting }: QueueState): string {
  const held = granted.map(({ attempt, token, barsUntilMs }) => `${attempt}:${token}${barsUntilMs > 0 ? '!' : ''}`);
  return `${name}@${change} [${held.join(' ')}] <- [${waiting.map(({ attempt }) => attempt).join(' ')}]`;
}
