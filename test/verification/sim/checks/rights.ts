/**
 * Checks authorization against a naive, independent model of the permissions at each log entry. A write must be denied
 * exactly when the model denies it. The workload uses `since` to check that a successful read was permitted at some
 * time during the call.
 */
import type { Caller } from '../../../../server/state/model/caller.ts';
import { MEMBER } from '../../../../server/state/model/caller.ts';
import type { Permission } from '../../../../server/state/model/auth-records.ts';
import type { Compare, RangeQuery, TxnCommand, TxnOp } from '../../../../server/state/model/command.ts';
import type { KeyRange } from '../../../../server/state/model/key-range.ts';
import type { StateMachine } from '../../../../server/state/state-machine.ts';
import type { Report } from './check-report.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';

/** The combined permissions of a user's roles. */
interface UserRights {
  readonly isRoot: boolean;
  readonly permissions: readonly Permission[];
}

/** The authorization state after one auth change. */
interface AuthState {
  readonly isEnabled: boolean;
  readonly users: ReadonlyMap<Caller, UserRights>;
}

export type CheckedRequest = RangeQuery | TxnCommand | Exclude<TxnOp, TxnCommand>;

const REFUSALS: ReadonlySet<string> = new Set(['PERMISSION_DENIED', 'USER_EMPTY', 'INVALID_AUTH_TOKEN']);

export function isRightsRefusal(code: string): boolean {
  return REFUSALS.has(code);
}

export class RightsChecks {
  readonly #report: Report;
  readonly #reference: ReferenceState;
  /** The initial authorization state, and the state after each auth change. */
  readonly #states: AuthState[] = [{ isEnabled: false, users: new Map() }];
  readonly #counts = { allowed: 0, refused: 0 };

  constructor(report: Report, reference: ReferenceState) {
    this.#report = report;
    this.#reference = reference;
    reference.follow((entry) => this.#follow(entry));
  }

  get counts(): Readonly<Record<string, number>> {
    const { allowed, refused } = this.#counts;
    return {
      'writes of users': allowed,
      'writes of users refused': refused,
      'changes of users': this.#states.length - 1,
    };
  }

  /** The number of auth changes so far. Pass it to `since` later. */
  get now(): number {
    this.#reference.catchUp();
    return this.#states.length - 1;
  }

  /**
   * Returns whether the request was permitted in any auth state since number `from`, and whether it was denied in any.
   */
  since(
    from: number,
    caller: Caller,
    request: CheckedRequest,
  ): { readonly allowed: boolean; readonly refused: boolean } {
    this.#reference.catchUp();
    const answers = this.#states.slice(from).map((state) => mayDo(state, caller, request));
    return { allowed: answers.includes(true), refused: answers.includes(false) };
  }

  #follow({ index, command, caller, applied, machine }: ReferenceEntry): void {
    if (command.kind === 'changeAuth') this.#states.push(authStateOf(machine));
    const isJudged = command.kind === 'put' || command.kind === 'deleteRange' || command.kind === 'txn';
    const state = this.#states.at(-1);
    if (!isJudged || caller === MEMBER || state?.isEnabled !== true || hasLease(command)) return;
    const allowed = mayDo(state, caller, command);
    const isRefused = !applied.outcome.ok && isRightsRefusal(applied.outcome.code);
    this.#counts[allowed ? 'allowed' : 'refused'] += 1;
    if (allowed !== isRefused) return;
    const text = `entry ${index}, a ${command.kind} of caller ${caller}, ${allowed ? 'is refused' : 'takes effect'}`;
    this.#report('rights-match-log', text);
  }
}

function authStateOf({ auth }: StateMachine): AuthState {
  const users = new Map<Caller, UserRights>();
  for (const name of auth.users()) {
    const user = auth.user(name);
    if (user === undefined) continue;
    const permissions = user.roles.flatMap((role) => auth.role(role)?.permissions ?? []);
    users.set(user.login, { isRoot: user.roles.includes('root'), permissions });
  }
  return { isEnabled: auth.isEnabled, users };
}

function mayDo({ isEnabled, users }: AuthState, caller: Caller, request: CheckedRequest): boolean {
  if (!isEnabled || caller === MEMBER) return true;
  const rights = users.get(caller);
  if (rights === undefined) return false;
  return rights.isRoot || allows(rights.permissions, request);
}

function allows(permissions: readonly Permission[], request: CheckedRequest): boolean {
  const may = (right: 'read' | 'write', range: KeyRange): boolean =>
    isCovered(
      range,
      permissions.filter((known) => known.right === right || known.right === 'readWrite'),
    );
  switch (request.kind) {
    case 'range':
      return may('read', request);
    case 'put': {
      const key = { key: request.key, rangeEnd: '' };
      return may('write', key) && (!request.prevKv || may('read', key));
    }
    case 'deleteRange':
      return may('write', request) && (!request.prevKv || may('read', request));
    case 'fence':
      return may('write', { key: request.key, rangeEnd: '' });
    case 'add':
    case 'append':
    case 'enqueue':
    case 'claim':
    case 'dispatch':
    case 'release':
      throw new Error(`runs with users have no ${request.kind} operations`);
    case 'txn':
      return (
        request.compares.every((compare: Compare) => may('read', compare)) &&
        [...request.success, ...request.failure].every((op) => allows(permissions, op))
      );
  }
}

/** Returns whether the permissions cover the range: its start and every permission end inside it must be covered. */
function isCovered(range: KeyRange, permissions: readonly Permission[]): boolean {
  const end = endOf(range);
  const ends = permissions.map(endOf).filter((one) => one !== undefined && one > range.key && isBefore(one, end));
  const holds = (key: string): boolean => permissions.some((one) => one.key <= key && isBefore(key, endOf(one)));
  const isOpen = end === undefined && !permissions.some((one) => endOf(one) === undefined);
  return !isOpen && [range.key, ...ends].every((key) => key !== undefined && holds(key));
}

/** Returns the exclusive end of the range, or undefined if it is unbounded. */
function endOf({ key, rangeEnd }: KeyRange): string | undefined {
  if (rangeEnd === '\0') return undefined;
  return rangeEnd > key ? rangeEnd : `${key}\0`;
}

function isBefore(key: string, end: string | undefined): boolean {
  return end === undefined || key < end;
}

/**
 * Returns whether the request attaches a key to a lease. That also depends on the lease's other keys, which this check
 * does not model.
 */
function hasLease(request: CheckedRequest): boolean {
  if (request.kind === 'put') return request.lease !== 0n;
  return request.kind === 'txn' && [...request.success, ...request.failure].some(hasLease);
}
