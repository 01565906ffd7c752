/** Mutants of the SDK's leases and grants: when the client considers them held, and how it releases them. */
import type { Mutant } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

const LEASE = 'client/api/lease.ts';
const KEEPER = 'client/calls/stream/lease-keeper.ts';
const KEPT_LEASE = 'client/calls/stream/kept-lease.ts';
const DEADLINE = 'client/core/lease-deadline.ts';
const ACQUIRE = 'client/recipes/locks/acquire.ts';
const GRANT = 'client/recipes/locks/grant.ts';
const FATE = 'client/core/grant-fate.ts';
const ELECTION = 'client/recipes/elections/election.ts';
const RUN_UNDER = 'client/recipes/locks/run-under.ts';
const KEPT = 'client/recipes/locks/cached-lock.ts';

export const SDK_GRANT_MUTANTS: readonly Mutant[] = [
  {
    name: 'lost locks counted for another owner',
    hazard: 'An owner is refused for locks that it no longer has.',
    replacements: [
      { file: 'state/lease-commands.ts', find: '  for (const id of expired) store.leases.remove(id);\n', replace: '' },
      {
        file: 'state/lease-commands.ts',
        find: "'leaseExpired', prepared);\n",
        replace: "'leaseExpired', prepared);\n    store.leases.remove(id);\n",
      },
    ],
  },
  {
    name: 'cached lock reuses its token',
    focus: NARROW.CACHED_LOCKS,
    hazard: 'A fence cannot distinguish writes of the previous use of the lock from writes of the current use.',
    replacements: [{ file: KEPT, find: 'token: grant.token + 1 };', replace: 'token: grant.token };' }],
  },
  {
    name: 'cached lock kept despite a waiter',
    focus: NARROW.CACHED_LOCKS,
    hazard: 'An idle cached lock is never released, so other clients wait forever.',
    replacements: [{ file: KEPT, find: "until: 'wanted'", replace: "until: 'lost'" }],
  },
  {
    name: 'cached lock released while in use',
    focus: NARROW.CACHED_LOCKS,
    hazard: 'A second client gets the lock while the first still considers it held.',
    replacements: [
      {
        file: KEPT,
        find: '    entry.idle = undefined;\n    return grant;',
        replace: '    return grant;',
      },
    ],
  },
  {
    name: 'TTL counted from the keepalive response',
    focus: NARROW.LATE_KEEPALIVE_RESPONSES,
    hazard: 'The response can be delayed arbitrarily while the TTL runs on the server.',
    replacements: [
      {
        file: KEPT_LEASE,
        find: '    this.#deadline.renewed(sent, ttlMs);',
        replace: '    this.#deadline.renewed(momentOf(this.#clock), ttlMs);',
      },
    ],
  },
  {
    name: 'TTL counted from the grant response',
    test: { file: 'test/client/api/lease-grant.test.ts', title: 'counts the TTL from its request' },
    hazard: 'A delayed grant response makes the client overestimate the TTL until the first renewal.',
    replacements: [
      {
        file: LEASE,
        find: 'this.#keeper.keep(granted, {',
        replace: 'this.#keeper.keep({ ...granted, sent: momentOf(this.#deps.clock) }, {',
      },
    ],
  },
  {
    name: 'lease renewed on send',
    hazard: 'An unacknowledged keepalive counts as a renewal.',
    replacements: [
      {
        file: KEPT_LEASE,
        find: '    const sent = momentOf(this.#clock);\n',
        replace:
          '    const sent = momentOf(this.#clock);\n    this.#deadline.renewed(momentOf(this.#clock), this.ttlMs);\n',
      },
    ],
  },
  {
    name: 'drift margin left out',
    test: { file: 'test/client/core/lease-deadline.test.ts', title: 'minus a margin for clock drift' },
    hazard: "The client overestimates the TTL when the server's clock runs faster than its own.",
    replacements: [{ file: DEADLINE, find: 'CLOCK_DRIFT = 0.01;', replace: 'CLOCK_DRIFT = 0;' }],
  },
  {
    name: 'wall clock ignored',
    focus: NARROW.PAUSED_HOLDERS,
    hazard: 'The monotonic clock stops while the machine is suspended, so the client misses the expiry of its lease.',
    replacements: [{ file: DEADLINE, find: 'to.wall - from.wall);', replace: '0);' }],
  },
  {
    name: 'assertHeld relies on a timer',
    focus: NARROW.PAUSED_HOLDERS,
    hazard: 'After a process pause the expiry timer has not fired yet, so an expired lease passes as held.',
    replacements: [
      {
        file: LEASE,
        find: '    const { state } = this;\n',
        replace:
          "    const state = this.#ended.signal.aborted ? 'lost' : this.#kept.remainingMs < 0 ? 'atRisk' : 'held';\n",
      },
    ],
  },
  {
    name: 'broken stream reported as a loss',
    hazard: 'The client reports a loss although the lease and its lock are still alive.',
    replacements: [
      {
        file: KEEPER,
        find: 'this.#bound.forEach((lease) => lease.streamBroke(stream))',
        replace: 'this.leases.forEach((lease) => stream && lease.lose())',
      },
    ],
  },
  {
    name: 'force release never reported',
    hazard: 'The lease stays alive, so the holder never learns that its grant was force-released.',
    replacements: [
      {
        file: GRANT,
        find: '() => void this.#watchLoss(), WATCH_AFTER_MS',
        replace: '() => undefined, WATCH_AFTER_MS',
      },
    ],
  },
  {
    name: 'grant considered held during release',
    hazard: 'Another client may get the lock before the release response arrives.',
    replacements: [
      {
        file: GRANT,
        find: "|| this.#fate === 'suspect';",
        replace: "|| this.#fate === 'suspect' || this.#fate === 'releasing';",
      },
    ],
  },
  {
    name: 'release reported as a loss',
    hazard: "The holder's own release triggers its loss notification.",
    replacements: [{ file: FATE, find: "gone: ['releasingGone']", replace: "gone: ['evicted', 'gone']" }],
  },
  {
    name: 'release of a lost grant reports success',
    test: { file: 'test/client/recipes/locks/endings.slow.test.ts', title: 'resolves its release with false' },
    hazard: 'The caller does not learn that the grant was lost earlier and that another client may have held the lock.',
    replacements: [{ file: GRANT, find: 'return wasHeld;', replace: 'return true;' }],
  },
  {
    name: 'abandoned attempt not released',
    test: { file: 'test/client/recipes/locks/abandoned.test.ts', title: 'withdraws a waiter' },
    hazard: "The attempt's shared lease stays alive, so the attempt blocks the queue forever.",
    replacements: [{ file: ACQUIRE, find: 'if (!attempt.mayExist) {', replace: 'if (true) {' }],
  },
  {
    name: 'unconfirmed release left to lease expiry',
    test: { file: 'test/client/recipes/locks/abandoned.test.ts', title: 'completes a release' },
    hazard: 'Other users in the process keep the shared lease alive, and may be waiting for that same lock.',
    replacements: [
      {
        file: GRANT,
        find: "'now') this.#abandoned = releaseAbandoned(deps, attempt, use);",
        replace: "'now') use.end(false);",
      },
      {
        file: GRANT,
        find: 'release(deps, attempt, use, options, to)',
        replace: 'release(deps, attempt, use, { ...options, timeout: 500 }, to)',
      },
    ],
  },
  {
    name: 'acquire retried under a new attempt ID',
    focus: NARROW.LOST_RESPONSES,
    hazard: 'The first attempt may already be queued, and then blocks the second.',
    replacements: [
      {
        file: ACQUIRE,
        find: 'early?.receive(options) ?? caller.call(acquireRequest(deps, attempt, lease?.id), options),\n',
        replace:
          'caller.call(acquireRequest(deps, attempt, lease?.id), { signal, timeout: 2_000 }).catch(() => {\n' +
          '      Object.assign(attempt, { id: randomId(deps.random, ATTEMPT_WORDS) });\n' +
          '      return caller.call(acquireRequest(deps, attempt, lease?.id), options);\n' +
          '    }),\n',
      },
      { file: ACQUIRE, find: '{ attempt: id, name,', replace: '{ attempt: attempt.id, name,' },
      { file: ACQUIRE, find: '      attempt: id,\n      token,', replace: '      attempt: attempt.id,\n      token,' },
    ],
  },
  {
    name: 'any failed try reported as taken',
    hazard: 'A try that got no response reports that another client holds the lock.',
    replacements: [
      {
        file: ACQUIRE,
        find: '.catch(throwWithTimeoutReason);',
        replace: '.catch((error) => (mayWait ? throwWithTimeoutReason(error) : null));',
      },
    ],
  },
  {
    name: 'run releases before its body settles',
    hazard: 'A long-running body continues without the lock.',
    replacements: [
      {
        file: RUN_UNDER,
        find: 'const end = await supervise(owned, policy, limits, start);',
        replace:
          'const work = supervise(owned, policy, limits, start);\n' +
          'await Promise.race([work, new Promise((resolve) => clock.setTimer(() => resolve(undefined), 1000))]);\n' +
          'await grant.release();\n' +
          'const end = await work;',
      },
    ],
  },
  {
    name: 'new term starts before the old callback ends',
    focus: NARROW.STUBBORN_HOLDERS,
    hazard: 'Two leadership terms overlap in one process.',
    replacements: [
      {
        file: ELECTION,
        find: 'const end = await supervise(owned, policy, { ...limits, signal }, serve);',
        replace:
          'const untilLoss = (): Promise<Result> => new Promise((resolve, reject) => {\n' +
          '  onAbort(grant.signal, () => reject(grant.signal.reason));\n' +
          '  serve().then(resolve, reject);\n' +
          '});\n' +
          'const end = await supervise(owned, policy, { ...limits, signal }, untilLoss);',
      },
    ],
  },
  {
    name: 'overrunning callback forgotten',
    test: { file: 'test/client/recipes/locks/endings.slow.test.ts', title: 'blocks the next lead call' },
    focus: NARROW.STUBBORN_HOLDERS,
    hazard: 'The candidate leads again while the callback of a lost term is still running.',
    replacements: [
      {
        file: ELECTION,
        find: 'this.#overrun = settled.promise;',
        replace: '',
      },
    ],
  },
  {
    name: 'required grant left out of a transaction',
    hazard: 'The transaction is applied even if the grant is lost.',
    replacements: [
      {
        file: 'client/api/txn.ts',
        find: 'required.length === 0 ? undefined',
        replace: 'required.length >= 0 ? undefined',
      },
    ],
  },
  {
    name: 'fenced transaction reported as unknown',
    focus: NARROW.STUBBORN_HOLDERS,
    hazard: 'A transaction that was definitely rejected is reported with an unknown outcome.',
    replacements: [
      {
        file: 'client/api/txn.ts',
        find: "new QuorateError('FENCED', { detail: 'a grant that the transaction requires is no longer held' });",
        replace:
          "new QuorateError('FENCED', { outcome: 'unknown', detail: 'a grant that the transaction requires is no longer held' });",
      },
    ],
  },
  {
    name: 'observer accepts stale state',
    focus: NARROW.OBSERVER_FAILOVER,
    hazard: 'After the observer reconnects to a lagging member, it goes back to an older state.',
    replacements: [
      {
        file: 'client/calls/stream/observe-stream.ts',
        find: '    if (observed.change <= this.#change) return;\n',
        replace: '',
      },
    ],
  },
  {
    name: 'background release without proof',
    test: {
      file: 'test/client/recipes/locks/background-releases.slow.test.ts',
      title: 'rejects if the lease is no proof',
    },
    hazard: 'With `waitForRelease: false`, a call succeeds although another client has had its lock.',
    replacements: [
      {
        file: 'client/recipes/locks/grant.ts',
        find: 'const isInBackground = mayCache &&',
        replace: 'const isInBackground =',
      },
    ],
  },
];
