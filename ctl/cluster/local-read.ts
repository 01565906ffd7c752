/** Builds the note for `--local` reads, which names the member that responded and warns if its data may be stale. */
import type { Admin } from '@quorate/client';
import { formatDuration } from '../core/duration.js';

const TIMEOUT_MS = 1_000;

export async function localReadNote(admin: Admin, member: string): Promise<string> {
  try {
    const seen = await admin.diagnosis.inspect({ endpoint: member, timeout: TIMEOUT_MS });
    const age =
      seen.leader === undefined ? `, which has had no leader for ${formatDuration(seen.leaderSilenceMs)}` : '';
    return `from ${seen.name === '' ? member : seen.name}${age}`;
  } catch {
    // etcd and older releases lack the Diagnosis service.
    return `from ${member}, which may be stale`;
  }
}
