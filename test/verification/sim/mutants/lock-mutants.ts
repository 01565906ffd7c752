/** Mutants that the lock drills catch: of steals, grant notices, and the ways in which a lock ends. */
import { TAKEOVER_SEEDS_FROM } from '../plan/draw-lock-drill.ts';
import { lockDrillWith } from './focus.ts';
import type { FocusedMutant } from './mutant.ts';

const TABLE = 'state/grant/grant-table.ts';
const LISTENERS = 'node/apply/state-listeners.ts';
const SUBSCRIPTIONS = 'member/grant-subscriptions.ts';
const SESSION = 'client/calls/session/session-caller.ts';
const AWAIT = 'client/recipes/locks/await-event.ts';
const GRANT = 'client/recipes/locks/grant.ts';
const RUN = 'client/recipes/locks/run-under.ts';
const REVOKER = 'client/api/lease-revoker.ts';
const TASKS = 'client/recipes/supervision/running-tasks.ts';

/** The fault hits a holder with a lock-delay, which then keeps working. */
const DELAYED_WORK = { step: 'loss subscription', hasLockDelay: true, callback: 'stubborn' } as const;

export const LOCK_MUTANTS: readonly FocusedMutant[] = [
  {
    name: 'locks: steal evicts no holder',
    focus: lockDrillWith({ fault: 'steal', step: 'callback start' }),
    hazard: 'A steal waits for a holder that hangs.',
    replacements: [{ file: TABLE, find: "for (const holder of holders) this.#end(holder, 'forced');", replace: '' }],
  },
  {
    name: 'locks: steal skips the lock-delay',
    focus: lockDrillWith({ fault: 'steal', ...DELAYED_WORK }),
    hazard: 'The thief starts beside the evicted holder.',
    replacements: [{ file: TABLE, find: "this.#end(holder, 'forced');", replace: "this.#end(holder, 'released');" }],
  },
  {
    name: 'locks: steal queues behind the waiters',
    focus: lockDrillWith({ fault: 'steal', step: 'loss subscription' }),
    hazard: 'A waiter gets the stolen lock.',
    replacements: [
      {
        file: 'state/model/grant-entry.ts',
        find: 'if (a.isFirst !== b.isFirst) return a.isFirst ? -1 : 1;',
        replace: 'if (a.isFirst !== b.isFirst) return a.isFirst ? 1 : -1;',
      },
    ],
  },
  {
    name: 'locks: only 16 names are checked',
    focus: lockDrillWith({ form: 'multiLock' }),
    hazard: 'A large multiLock is granted although one of its later names is held.',
    replacements: [
      {
        file: TABLE,
        find: 'return entry.names.every((name) =>',
        replace: 'return entry.names.slice(0, 16).every((name) =>',
      },
    ],
  },
  {
    name: 'locks: revocation by an operator skips the lock-delay',
    focus: lockDrillWith({ fault: 'revocation', ...DELAYED_WORK }),
    hazard: 'The next holder starts beside the holder whose lease was revoked.',
    replacements: [{ file: 'member/lease-member.ts', find: 'isForced: true as const, sender', replace: 'sender' }],
  },
  {
    name: 'locks: no catch-up after a reconnect',
    focus: lockDrillWith({ notices: 'lost' }),
    hazard: 'A waiter whose notice was lost never uses its lock.',
    replacements: [{ file: SESSION, find: 'this.#options.notices.streamLost();', replace: '' }],
  },
  {
    name: 'locks: revision of a notice is ignored',
    focus: lockDrillWith({ fault: 'lagging member', step: 'callback end', notices: 'delivered' }),
    hazard: 'A new holder reads a value from before the last write of its predecessor.',
    replacements: [
      {
        file: SESSION,
        find: "holder's writes.\n    this.#options.history.saw(reader.revision);",
        replace: "holder's writes.",
      },
    ],
  },
  {
    name: 'locks: no notice of a grant',
    focus: lockDrillWith({ notices: 'delivered' }),
    hazard: 'A granted lock lies unused.',
    replacements: [{ file: LISTENERS, find: 'this.#notify(write.entry.place);', replace: 'continue;' }],
  },
  {
    name: 'locks: no notice of a loss',
    focus: lockDrillWith({ fault: 'forced release', step: 'loss subscription', hasLockDelay: false }),
    hazard: 'An evicted holder keeps working.',
    replacements: [{ file: LISTENERS, find: 'this.#notify(write.place);', replace: 'continue;' }],
  },
  {
    name: 'locks: no notice of a past event',
    focus: lockDrillWith({ notices: 'lost' }),
    hazard: 'A grant between two streams is never reported.',
    replacements: [{ file: SUBSCRIPTIONS, find: 'if (first !== undefined) {', replace: "if (first === 'dropped') {" }],
  },
  {
    name: 'locks: no notice of a waiter',
    focus: lockDrillWith({ notices: 'delivered', callback: 'stubborn' }),
    hazard: 'A holder misses a waiter that arrives later.',
    replacements: [{ file: SUBSCRIPTIONS, find: 'const held of names)', replace: 'const held of names.slice(1))' }],
  },
  {
    name: 'locks: dropped subscription counts as a loss',
    focus: lockDrillWith({ notices: 'dropped' }),
    hazard: 'A member with a full heap makes holders give up their locks.',
    replacements: [
      { file: AWAIT, find: 'notice?.isLost === true', replace: 'notice !== undefined && notice.state === undefined' },
    ],
  },
  {
    name: 'locks: dropped subscription is awaited again',
    focus: lockDrillWith({ notices: 'dropped' }),
    hazard: 'A waiter expects a notice that the member will not send.',
    replacements: [
      {
        file: AWAIT,
        find: '    const { timeout = Infinity, signal } = left();',
        replace:
          '    if (notice !== undefined) await deps.notices.expect(attempt, until);\n    const { timeout = Infinity, signal } = left();',
      },
    ],
  },
  {
    name: 'locks: close skips the lock-delay',
    focus: lockDrillWith({ fault: 'close', ...DELAYED_WORK }),
    hazard: 'The next holder starts beside a callback that outlasts `close`.',
    replacements: [
      {
        file: REVOKER,
        find: 'if (this.#delayLeft(lease) <= 0) return',
        replace: 'if (this.#delayLeft(lease) < Infinity) return',
      },
    ],
  },
  {
    name: 'locks: lost lease skips the lock-delay',
    focus: lockDrillWith({ fault: 'lost renewal replies', ...DELAYED_WORK }),
    hazard: 'The client revokes a lost lease while its callback still runs.',
    replacements: [
      {
        file: REVOKER,
        find: 'if (this.#delayLeft(lease) > 0) {',
        replace: 'if (this.#delayLeft(lease) === Infinity) {',
      },
    ],
  },
  {
    name: 'locks: lease does not know the lock-delay',
    focus: lockDrillWith({ fault: 'own revocation', ...DELAYED_WORK }),
    hazard: 'Every revocation by the SDK frees the lock at once.',
    replacements: [{ file: GRANT, find: 'this.#setDelay(this.#args.lockDelay);', replace: '' }],
  },
  {
    name: 'locks: stopTimeout skips the lock-delay',
    focus: lockDrillWith({ fault: 'abort', ...DELAYED_WORK }),
    hazard: 'The next holder starts beside a callback that ignores its stop.',
    replacements: [
      { file: GRANT, find: 'if (lockDelay > 0) await pause(', replace: 'if (lockDelay < 0) await pause(' },
    ],
  },
  {
    name: 'locks: lock-delay blocks the other locks of a lease',
    focus: lockDrillWith({ fault: 'own revocation', ...DELAYED_WORK }),
    test: {
      file: 'test/client/recipes/locks/endings.slow.test.ts',
      title: 'frees the keys and other locks of a closed client',
    },
    hazard: 'A lock without a lock-delay stays held after its lease was revoked.',
    replacements: [{ file: REVOKER, find: '(ms === 0 ? attempt : [])', replace: '(ms < 0 ? attempt : [])' }],
  },
  {
    name: 'locks: lost lease is revoked only once',
    focus: lockDrillWith({ fault: 'outage', step: 'callback start', hasLockDelay: false }),
    hazard: 'After a long outage, a lost lock blocks its name for another TTL.',
    replacements: [
      {
        file: REVOKER,
        find: 'error.retryable || isUnavailable(error)',
        replace: 'error.retryable && !isUnavailable(error)',
      },
    ],
  },
  {
    name: 'locks: revocation outlives close',
    focus: lockDrillWith({ fault: 'close', ...DELAYED_WORK }),
    test: { file: 'test/client/close.slow.test.ts', title: 'leaks no timer of a lost lease' },
    hazard: 'A timer keeps the process alive after `close`.',
    replacements: [{ file: REVOKER, find: 'this.#closing.abort();', replace: '' }],
  },
  {
    name: 'locks: callback starts during close',
    focus: lockDrillWith({ fault: 'close', step: 'grant received' }),
    hazard: 'A deploy starts work that it then cuts off.',
    replacements: [
      {
        file: TASKS,
        find: 'this.callers().length === 0) throw refusal();',
        replace: 'this.callers().length < 0) throw refusal();',
      },
      { file: TASKS, find: ' || ending.abort(refusal())', replace: '' },
    ],
  },
  {
    name: 'locks: callback starts after an abort',
    focus: lockDrillWith({ fault: 'abort', step: 'grant received', form: 'mutex' }),
    hazard: 'A canceled call runs its callback.',
    replacements: [
      { file: RUN, find: 'tasks.assertMayStart(signal);', replace: 'tasks.assertMayStart(signal && undefined);' },
    ],
  },
  {
    name: 'locks: run succeeds after a removal',
    focus: lockDrillWith({ fault: 'forced release', callback: 'brief', step: 'callback start' }),
    hazard: 'A call hides that its release found the lock gone.',
    replacements: [
      {
        file: RUN,
        find: 'if (loss !== undefined) throw loss;',
        replace: 'if (loss !== undefined && !grant.wasRemoved) throw loss;',
      },
    ],
  },
  {
    name: 'locks: lead succeeds after a removal',
    focus: lockDrillWith({ fault: 'forced release', callback: 'brief', step: 'callback start', form: 'election' }),
    hazard: 'An election returns the result of a term that was taken away.',
    replacements: [
      {
        file: 'client/recipes/elections/election.ts',
        find: '= loss === undefined &&',
        replace: '= (loss === undefined || grant.wasRemoved) &&',
      },
    ],
  },
  {
    name: 'locks: lease proves a lock beyond its grace period',
    focus: lockDrillWith({ fault: 'disconnect and isolation', step: 'callback start' }, TAKEOVER_SEEDS_FROM),
    hazard: 'A call whose release gets no response succeeds, although an unnoticed disconnect has ended its lock.',
    replacements: [{ file: 'client/api/lease.ts', find: 'at) < reconnectMs;', replace: 'at) < Infinity;' }],
  },
  {
    name: 'locks: loss before the start is an error',
    focus: lockDrillWith({ fault: 'pause', step: 'grant received', form: 'exclusive' }),
    hazard: 'A call whose callback has not started fails instead of queueing again.',
    replacements: [
      {
        file: RUN,
        find: 'if (isLost && lease === undefined && grant.owner === undefined) continue;',
        replace: 'if (isLost && lease === null) continue;',
      },
    ],
  },
  {
    name: 'locks: lagging member reports a loss',
    focus: lockDrillWith({ step: 'loss subscription' }),
    test: {
      file: 'test/server/rpc/session/session-notices.slow.test.ts',
      title: 'has not applied the acquire request',
    },
    hazard: 'A holder gives up its lock because a member has not yet applied the acquire request.',
    replacements: [{ file: SUBSCRIPTIONS, find: ' && machine.grants.clock.changes >= change', replace: '' }],
  },
];
