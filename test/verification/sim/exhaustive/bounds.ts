/** The limits on the events of a search, which make its state space finite. */
import type { ConfChange } from '../../../../server/raft/membership.ts';

export interface Bounds {
  /** The number of initial voters, whose IDs start at 1. */
  readonly voters: number;
  /** The number of additional members, which start with an empty disk and wait to be added. */
  readonly spares: number;
  /**
   * The initial state. `empty`: no election has happened. `led`: member 1 leads, and all have committed its first
   * entry.
   */
  readonly opening: 'empty' | 'led';
  /** `preVote`: elections start as after a timeout. `forced`: as in a leadership transfer, despite a live leader. */
  readonly elections: 'preVote' | 'forced';
  /** The total number of elections that members may start after the initial state. */
  readonly campaigns: number;
  /** The total number of accepted proposals. */
  readonly proposals: number;
  /** The total number of crashes. No member crashes twice. */
  readonly crashes: number;
  /** The total number of deliveries that leave a duplicate of the message in the network. */
  readonly duplicates: number;
  /** The allowed configuration changes. The n-th accepted change is chosen from the n-th list. */
  readonly confChanges: readonly (readonly ConfChange[])[];
}
