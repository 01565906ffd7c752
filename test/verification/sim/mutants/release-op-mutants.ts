/** Mutants of the transaction operation that releases a lock, in the state machine and in the SDK. */
import type { Mutant } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

const MACHINE = 'state/state-machine.ts';
const GRANT = 'client/recipes/locks/grant.ts';
const RELEASES = 'client/api/txn-releases.ts';

export const RELEASE_OP_MUTANTS: readonly Mutant[] = [
  {
    name: 'release op ignores a lost lock',
    test: { file: 'test/server/state/txn/release-op.test.ts', title: 'the lock was already force-released' },
    hazard: 'A former holder writes after the lock has passed to another client.',
    replacements: [
      {
        file: 'state/txn/release.ts',
        find: 'return isHolder ?',
        replace: "return isHolder || attempt !== '' ?",
      },
    ],
  },
  {
    name: 'release op runs in the other branch',
    focus: NARROW.QUICK_RELEASE_OPS,
    hazard: 'The cluster passes on a lock that its holder still uses.',
    replacements: [
      {
        file: MACHINE,
        find: 'releasedBy(plainOpsOf(path))',
        replace:
          "releasedBy([...plainOpsOf(path), ...command.success.flatMap((op) => op.kind === 'txn' ? op.failure.filter((one) => one.kind === 'release') : [])])",
      },
    ],
  },
  {
    name: 'release op wakes no waiter',
    focus: NARROW.QUICK_RELEASE_OPS,
    hazard: 'The next holder learns of its grant only when its long poll times out.',
    replacements: [{ file: MACHINE, find: 'writes, grantNames: freed.names }', replace: 'writes }' }],
  },
  {
    name: 'release op is not stored',
    focus: NARROW.QUICK_RELEASE_OPS,
    hazard: 'A restarted member gives the lock back to its former holder.',
    replacements: [{ file: MACHINE, find: '[...writer.writes, ...freed.writes]', replace: 'writer.writes' }],
  },
  {
    name: 'release op in flight counts as held',
    focus: NARROW.QUICK_RELEASE_OPS,
    hazard: 'The next holder starts before the response reaches the former holder.',
    replacements: [
      {
        file: GRANT,
        find: "|| this.#fate === 'suspect';",
        replace: "|| this.#fate === 'suspect' || this.#fate === 'committing';",
      },
    ],
  },
  {
    name: 'release op that was skipped counts as run',
    focus: NARROW.QUICK_RELEASE_OPS,
    hazard: 'The client forgets a lock that its shared lease keeps alive.',
    replacements: [
      {
        file: RELEASES,
        find: 'response.succeeded ? success : failure;\n    const outcome',
        replace: '[...success, ...failure];\n    const outcome',
      },
    ],
  },
  {
    name: 'release op in doubt counts as held',
    focus: NARROW.LOST_RELEASE_OPS,
    hazard: 'The transaction may have passed the lock to another client.',
    replacements: [
      {
        file: RELEASES,
        find: "isQuorateError(error) && error.outcome === 'notApplied'",
        replace: 'isQuorateError(error)',
      },
    ],
  },
  {
    name: 'release op in doubt is not repeated',
    test: { file: 'test/client/recipes/locks/release-op.slow.test.ts', title: 'gives up the lock after a timeout' },
    hazard: 'If the transaction was not applied, the shared lease keeps the lock forever.',
    replacements: [
      {
        file: GRANT,
        find: "'afterDelay') void this.#releaseAfterDelay();",
        replace: "'afterDelay' && event === 'forfeit') void this.#releaseAfterDelay();",
      },
    ],
  },
  {
    name: 'release op split without a release',
    focus: NARROW.SPLIT_RELEASE_OPS,
    hazard: 'A lock with keepFor stays held.',
    replacements: [{ file: RELEASES, find: 'results, isSplit: true }', replace: 'results }' }],
  },
  {
    name: 'release op split without a guard',
    focus: NARROW.SPLIT_RELEASE_OPS,
    hazard: 'A former holder of a lock with keepFor still writes.',
    replacements: [{ file: RELEASES, find: '.filter(isNew)]', replace: '.filter(isNew).slice(0, 0)]' }],
  },
];
