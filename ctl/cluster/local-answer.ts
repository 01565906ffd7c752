/** What is said of an answer that one member gave from its own state: whose it is, and how old it may be. */
import type { Admin } from '@quorate/client';
import { shownDuration } from '../core/duration.js';

const ASK_MS = 1_000;

export async function fromMember(admin: Admin, member: string): Promise<string> {
  try {
    const seen = await admin.diagnosis.inspect({ endpoint: member, timeout: ASK_MS });
    const age = seen.leader === undefined ? `, which has had no leader for ${shownDuration(seen.leaderSilenceMs)}` : '';
    return `from ${seen.name === '' ? member : seen.name}${age}`;
  } catch {
    // Members of etcd and older releases do not say.
    return `from ${member}, which may be behind`;
  }
}
