/**
 * Checks the response headers of each member incarnation: the cluster and member IDs are right, and neither term nor
 * revision decreases. Responses can overtake each other, so each is compared with the values seen before its request.
 */
import type { Header, Member } from '../../../../server/member/member.ts';
import type { Target } from '../world/workload-deps.ts';

export interface Known {
  readonly raftTerm: number;
  readonly revision: number;
}

const NOTHING: Known = { raftTerm: 0, revision: 0 };

export class HeaderChecker {
  #clusterId: bigint | undefined;
  readonly #lives = new Map<Member, Known>();

  known(target: Target): Known {
    return this.#lives.get(target.kv) ?? NOTHING;
  }

  /** Returns the violations in `header`, and records its term and revision. */
  check({ id, kv }: Target, before: Known, header: Header): readonly string[] {
    const { clusterId, memberId, revision, raftTerm } = header;
    this.#clusterId ??= clusterId;
    const complaints: string[] = [];
    if (clusterId !== this.#clusterId) complaints.push(`cluster ${clusterId} in the header, not ${this.#clusterId}`);
    if (memberId !== id) complaints.push(`member ${memberId} in the header`);
    if (!Number.isSafeInteger(revision) || revision < 1) complaints.push(`revision ${revision} in the header`);
    if (!Number.isSafeInteger(raftTerm) || raftTerm < 0) complaints.push(`term ${raftTerm} in the header`);
    if (raftTerm < before.raftTerm) complaints.push(`term ${raftTerm} after term ${before.raftTerm}`);
    if (revision < before.revision) complaints.push(`revision ${revision} after revision ${before.revision}`);
    const known = this.#lives.get(kv) ?? NOTHING;
    this.#lives.set(kv, {
      raftTerm: Math.max(raftTerm, known.raftTerm),
      revision: Math.max(revision, known.revision),
    });
    return complaints;
  }
}
