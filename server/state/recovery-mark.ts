/**
 * The record of the last recovery that may have lost writes. It has the form of a removed member, because every release
 * stores such a record, sends it in snapshots and never rewrites it. It therefore needs no feature level (adr/0024).
 */
import type { StateWrite } from './model/result.ts';

/** The member ID under which the record is stored. */
export const RECOVERY_MARK_ID = 0xffff_ffff_ffff_ffffn;

/** Returns the write that records a recovery after which the cluster continues at `recoveryRevision`. None for 0. */
export function recoveryMarkWrites(recoveryRevision: number): readonly StateWrite[] {
  const removed = { id: RECOVERY_MARK_ID, name: '', peerUrls: [], clientUrls: [], isRemoved: true } as const;
  return recoveryRevision === 0 ? [] : [{ kind: 'member', member: { ...removed, recoveryRevision } }];
}
