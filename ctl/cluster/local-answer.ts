/** What is said of an answer that one member gave from its own state: whose it is, and how old it may be. */
import { DiagnosisDefinition } from '@quorate/proto/quorate/v1/diagnosis.js';
import { shownDuration } from '../core/duration.js';
import type { MemberCalls } from './member-calls.js';

const ASK_MS = 1_000;

export async function fromMember(calls: MemberCalls, member: string): Promise<string> {
  const { look } = DiagnosisDefinition.methods;
  try {
    const seen = await calls.at(member, DiagnosisDefinition, look, {}, { timeoutMs: ASK_MS });
    const silence = Number(seen.leaderSilenceMs);
    const age = seen.leader === 0n ? `, which has heard from no leader for ${shownDuration(silence)}` : '';
    return `from ${seen.name === '' ? member : seen.name}${age}`;
  } catch {
    // Members of etcd and older releases do not say.
    return `from ${member}, which may be behind`;
  }
}
