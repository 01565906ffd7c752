/** Who keeps leases alive. Only a leader of Quorate knows, so whichever member leads is asked. */
import { DiagnosisDefinition } from '@quorate/proto/quorate/v1/diagnosis.js';
import { hexId, signedId } from './ids.js';
import type { MemberCalls } from './member-calls.js';

export interface Renewal {
  readonly ageMs: number;
  /** The address of the client, as the member saw it that it asked. */
  readonly caller: string;
}

const ASK_MS = 1_000;
const LEASES_MAX = 1_000;

/** By the id of the lease. Empty where nobody knows. */
export async function readRenewals(
  calls: MemberCalls,
  leases: readonly string[],
  addresses: readonly string[] = calls.addresses,
): Promise<ReadonlyMap<string, Renewal>> {
  const { renewals } = DiagnosisDefinition.methods;
  const request = { leases: leases.slice(0, LEASES_MAX).map((lease) => signedId(BigInt(`0x${lease}`))) };
  if (leases.length === 0) return new Map();
  const answers = await Promise.allSettled(
    addresses.map((member) => calls.at(member, DiagnosisDefinition, renewals, request, { timeoutMs: ASK_MS })),
  );
  const known = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []));
  const told = known.find(({ isLeader }) => isLeader)?.renewals ?? [];
  return new Map(told.map(({ lease, ageMs, caller }) => [hexId(lease), { ageMs: Number(ageMs), caller }]));
}
