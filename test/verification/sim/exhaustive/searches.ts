/** The named state spaces of the model check. */
import type { ConfChange } from '../../../../server/raft/membership.ts';
import type { Bounds } from './bounds.ts';

const THREE = { voters: 3, spares: 0, confChanges: [] } as const;

const ADD_FOURTH: readonly ConfChange[] = [{ kind: 'addVoter', id: 4n }];
const REMOVE_ANY: readonly ConfChange[] = [1n, 2n, 3n, 4n].map((id) => ({ kind: 'remove', id }));

export const SEARCHES = {
  /** Three members with two elections, three proposals and one crash each. This space is too large to exhaust. */
  elections: {
    ...THREE,
    opening: 'empty',
    elections: 'preVote',
    campaigns: 2,
    proposals: 3,
    crashes: 3,
    duplicates: 1,
  },
  /** Like `elections`, but without pre-votes and duplicates, so that the search gets further within its state limit. */
  forced: {
    ...THREE,
    opening: 'empty',
    elections: 'forced',
    campaigns: 2,
    proposals: 3,
    crashes: 3,
    duplicates: 0,
  },
  /** One leader change, during which every member may crash. */
  succession: {
    ...THREE,
    opening: 'led',
    elections: 'preVote',
    campaigns: 1,
    proposals: 1,
    crashes: 3,
    duplicates: 0,
  },
  /** A fourth member is added and then any member is removed, concurrently with an election. */
  membership: {
    voters: 3,
    spares: 1,
    confChanges: [ADD_FOURTH, REMOVE_ANY],
    opening: 'led',
    elections: 'preVote',
    campaigns: 1,
    proposals: 0,
    crashes: 0,
    duplicates: 0,
  },
} as const satisfies Record<string, Bounds>;

export type SearchName = keyof typeof SEARCHES;
